"""Flattens the exception groups that task groups raise."""


def leaves(error: BaseException) -> list[BaseException]:
    """The exceptions inside a group, or the exception itself."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for inner in error.exceptions for leaf in leaves(inner)]
    return [error]
