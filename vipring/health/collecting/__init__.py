"""Fills a snapshot from the API server and from vipring's processes."""
