"""The text of the relay's nftables rules, and the elements of their sets. Pure."""
