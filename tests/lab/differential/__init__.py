"""The relay is never worse than none: seeded situations are played with it and without, on the real rules."""
