"""Writes the files that repeat another file or the code. `make generate` runs it."""
