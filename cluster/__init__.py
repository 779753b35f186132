"""Access to Kubernetes: the API client, list and watch, typed objects, and vipring's configuration."""

import _vipring_aliases  # noqa: F401 - old import paths
