"""Layer 2 mode: answers ARP and NDP for this node's addresses, and ensures that each has only one owner."""
