"""The hosts between which the real responder runs."""
