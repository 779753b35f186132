"""The `metallb.io` resources of MetalLB 0.13 and later: their fields, their CRDs, and the Config that they describe."""
