"""Splits a message into its cause and the remedy that follows it."""

import re


def cause_of(message):
    """The message without its remedy, which is its second sentence and all after it."""
    return re.split(r"\. (?=[A-Z])", message, maxsplit=1)[0]
