"""The reporter marks a node's Pods as not ready as soon as the speakers have declared the node dead."""
