"""Probes the other nodes and their Pods, to find out which are reachable and which can relay. Sans-IO."""
