"""What /status, the metrics and the log say about the relay."""
