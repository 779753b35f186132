"""Reads and writes nftables and conntrack, and finds the node's service proxy."""
