"""Probes the other nodes and their Pods, and reaches the verdicts on them. Sans-IO."""
