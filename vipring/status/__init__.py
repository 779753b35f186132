"""`vipring status`: the verdict, the findings and the tables of `vipring.health` (docs/status.md)."""
