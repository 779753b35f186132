"""Decides which connections to a dead node are reset, and counts them. Sans-IO."""
