"""The speaker's journal: what this node announced and witnessed, for `vipring timeline` (docs/decisions/054-journal.md)."""
