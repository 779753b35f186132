"""This node's segments: its interfaces, its neighbours, and whether the links to them work."""
