"""The wait of a node that has just booted, for kube-proxy and for the Pod network (docs/decisions/059-boot-wait.md)."""
