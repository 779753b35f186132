"""The exception for a migration that is refused or aborted."""


class MigrateError(Exception):
    """A migration was refused or aborted. The message is one line for the user, and includes the remedy."""
