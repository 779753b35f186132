"""Mutation testing of the pure cores: `make mutate` (docs/internals/testing.md#mutation-tests)."""
