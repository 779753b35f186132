"""The only checks: a snapshot of the cluster, and the findings that follow from it. Each command shows those of its subject."""
