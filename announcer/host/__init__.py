"""Reads the network state of the speaker's own node from the kernel. Needs no Linux capability."""
