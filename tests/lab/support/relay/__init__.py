"""The cases that run the relay on a real kernel, and their network. tests/kernels runs them too."""
