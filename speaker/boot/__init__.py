"""Delays a freshly booted node's announcements until its service proxy and the Pod network work.

See docs/decisions/059-boot-wait.md.
"""
