"""Turns election results and probe results into the entries of the relay's nftables rules. Pure."""
