"""Mutation testing of the code that decides: `make mutate` (docs/internals/testing.md#mutation-tests)."""
