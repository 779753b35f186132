"""Large clusters: three real speakers among stub members, and a rolling update of thirty real speakers."""
