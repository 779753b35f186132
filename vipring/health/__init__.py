"""All health checks: takes a snapshot of the cluster, and derives the findings that the commands show."""
