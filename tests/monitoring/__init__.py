"""The alerts of manifests/monitoring. tests/lab/test_prometheus.py runs them and the dashboard on real metrics."""
