"""`vipring drill`: crashes the speaker that owns an address, and measures the outage (docs/reference/drill.md)."""
