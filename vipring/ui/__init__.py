"""`vipring ui`: the documents of `status` and `timeline` as a live page on loopback (docs/status.md)."""
