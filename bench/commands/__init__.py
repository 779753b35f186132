"""The CPU time and the memory of the main commands, on small and large clusters."""
