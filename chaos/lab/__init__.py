"""A local test cluster: real processes in network namespaces around one API server."""
