"""`vipring ui`: serves `status` and `timeline` as a live web page on loopback (docs/reference/status.md)."""
