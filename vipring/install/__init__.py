"""`vipring manifests`: a whole installation as one YAML text (docs/reference/install.md)."""
