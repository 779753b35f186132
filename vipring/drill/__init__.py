"""`vipring drill`: crashes the speaker that owns an address, and measures a client's outage (docs/drill.md)."""
