"""Nodes with a real kubelet and containerd, in the place of the lab's own node agent. They need root."""
