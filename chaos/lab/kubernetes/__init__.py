"""Kubernetes' own programs, for what the embedded API server cannot prove."""
