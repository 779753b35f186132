"""The move from a real MetalLB with BGP to vipring, and back."""
