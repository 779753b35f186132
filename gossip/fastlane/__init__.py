"""The heartbeat failure detector, which finds a dead member in about half a second at any ring size."""
