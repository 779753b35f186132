"""Makes Service addresses reachable: by ARP or NDP (layer 2), or as BGP routes, with BFD to monitor routers."""

import _vipring_aliases  # noqa: F401 - old import paths
