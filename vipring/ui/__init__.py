"""`vipring ui`: serves the data of `status` and `timeline` as a live web page on loopback (docs/status.md)."""
