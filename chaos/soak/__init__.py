"""The soak: rounds of random, overlapping faults and changes on real processes, with checks after each round."""
