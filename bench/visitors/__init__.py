"""What visitors with a real browser get when a node dies or pauses, with MetalLB and with vipring."""
