"""The CPU time and the memory of each command, on small and large clusters."""
