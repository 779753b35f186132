"""BFD (RFC 5880): detects within a second that a router is unreachable.

It runs in a process of its own (announcer/bfd/shell.py), which the speaker uses through `announcer.bfd.handle.Bfd`. A
speaker that decodes thousands of Services may stall for longer than a session's detection time.
"""
