"""The only reader of an installation: finds it, reads its Pods and objects, asks its processes, and hides secrets."""
