"""`vipring status`: prints the overall health, findings and tables from `vipring.health` (docs/reference/status.md)."""
