"""Resets the connections to a dead node, on the commands of speaker/relay/resetting/."""
