"""A website behind real Traefik, under real kubelets: the cases that measure the reporter.

`python -m bench.website` plays them.
"""
