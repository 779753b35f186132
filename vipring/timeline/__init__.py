"""The command `timeline`: the speakers' journals, merged into the history of each address."""
