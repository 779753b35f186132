"""What the speaker reads of its own node from the kernel, without any capability."""
