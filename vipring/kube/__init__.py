"""The commands' access to an installation: locates it, reads its objects and statuses, and redacts secrets."""
