"""`vipring doctor`: collects data for the slower health checks, tests connections, and saves support bundles."""
