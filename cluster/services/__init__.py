"""vipring's rules for Services and their EndpointSlices: what is read of them, what it means, and what is written."""
