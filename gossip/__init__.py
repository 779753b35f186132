"""SWIM cluster membership, compatible with hashicorp/memberlist's wire protocol and independent of Kubernetes."""

import _vipring_aliases  # noqa: F401 - old import paths
