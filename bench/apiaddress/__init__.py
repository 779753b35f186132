"""Measures the API servers' address beside one of keepalived, under real kubelets (docs/reference/api-address.md)."""
