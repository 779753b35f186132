"""`vipring status` and `vipring doctor`: a snapshot of the cluster, and the findings that follow from it."""
