"""The exception for a drill that is refused or aborted."""


class DrillError(Exception):
    """A drill was refused or aborted. The message is one line for the user, and includes the remedy."""
