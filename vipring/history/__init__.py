"""The speakers' journals, merged into the history of each address. `timeline`, `doctor` and `ui` show it."""
