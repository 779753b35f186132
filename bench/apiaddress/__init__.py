"""Measures the API servers' address beside one of keepalived, under real kubelets (docs/api-address.md)."""
