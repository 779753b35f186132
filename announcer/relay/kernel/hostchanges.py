"""Detects changes of the node's netfilter rules or interfaces, without reading them.

It does not subscribe to nftables notifications, because the kernel would then encode every rule that kube-proxy
writes.
"""

from announcer.host.notices import LINKS, Notices
from announcer.relay.kernel import kubeproxy, nftables
from announcer.relay.kernel.netlink import FAMILY, Netfilter


class HostChanges:
    """Detects changes of the node's netfilter rules and interfaces, for both IP versions. Opens its sockets lazily."""

    def __init__(self) -> None:
        self._links = Notices(LINKS)
        self._kernel: Netfilter | None = None
        self._rules: object = None

    def take(self, own_transactions: int) -> bool:
        """Whether rules or interfaces may have changed since the last call. Call it before reading them. Never raises.

        `own_transactions` is the running total of this process's writes of nftables set elements. It is subtracted
        from the kernel's transaction count, so that those writes are not taken for changes.
        """
        before = self._rules
        self._rules = None
        try:
            self._kernel = self._kernel or Netfilter()
            transactions = nftables.generation(self._kernel) - own_transactions
            self._rules = transactions, *map(kubeproxy.legacy_sizes, FAMILY)
        except OSError:
            return True
        links_changed = self._links.take()
        return links_changed or self._rules != before
