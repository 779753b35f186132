"""What the lab's tests share, and the programs that they start in namespaces."""
