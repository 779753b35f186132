"""BGP (RFC 4271): advertises to routers the addresses for which this node accepts traffic.

`session` is the sans-IO state machine, and `shell` connects it to a socket. The speaker chooses the routes.
"""
