"""Why a move does not begin, or stops."""

from __future__ import annotations


class MigrateError(Exception):
    """One line for the user that says the way out."""
