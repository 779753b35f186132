"""vipring beside MetalLB, in the same lab."""
