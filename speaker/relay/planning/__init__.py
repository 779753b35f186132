"""Turns decisions and verdicts into the entries of the relay's rules. Pure."""
