"""The reporter: tells Kubernetes of a node that the ring has found dead, by marking its Pods as not ready."""
