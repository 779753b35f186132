"""The journal of what this node announced and observed, for `vipring timeline` (docs/decisions/054-journal.md)."""
