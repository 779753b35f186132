"""Reports nodes that wait for networking after a boot, have lost kube-proxy's rules, or keep rebooting. Pure."""

from collections import Counter
from collections.abc import Iterator
from itertools import product
from typing import Final

from cluster.text import few
from speaker.reboots import WINDOW_S
from speaker.status import BOOT_WAIT_S, KUBE_PROXY, KUBE_PROXY_LOST, POD_NETWORK, SERVICE_PROXY
from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import grouped, of_nodes

REBOOTS: Final = 3
"""A node is reported after this many recent reboots. A normal upgrade of a node may take two."""
_AWAITED: Final = {
    KUBE_PROXY: ("kube-proxy", "kube-proxy's Pod"),
    SERVICE_PROXY: ("its node's service proxy", "the Pod of kube-proxy or of its replacement"),
    POD_NETWORK: ("the Pod network", "the network plugin's Pod"),
}
"""For each component that a speaker may wait for after a boot: its name in messages, and the Pod to check."""
_RESTART: Final = "kubectl delete pod -n kube-system -l k8s-app=kube-proxy --field-selector spec.nodeName={}"


def check_boot_waits(snapshot: Snapshot) -> Iterator[Finding]:
    """Report speakers that wait after a boot, grouped by reason and by whether they announce meanwhile."""
    waits = {node: status.wait for node, status in snapshot.heard().items() if status.wait is not None}
    for (reason, (awaited, suspect)), keeps in product(_AWAITED.items(), (False, True)):
        if nodes := [
            node for node, wait in waits.items() if (wait.reason, wait.keeps_addresses) == (reason, keeps)
        ]:
            effect = (
                "but announces its layer 2 addresses" if keeps else "and leaves its addresses to other nodes"
            )
            silent = sorted({other for node in nodes for other in waits[node].nodes})
            detail = f": the Pods on {few(silent)} do not answer" if silent else ""
            yield of_nodes(
                "BootWait",
                nodes,
                f"the speaker waits for {awaited}, {effect}{detail}",
                f"the wait ends within {BOOT_WAIT_S} s; if it takes that long, start {suspect} there",
            )


def check_lost_rules(snapshot: Snapshot) -> Iterator[Finding]:
    """Report nodes that have lost kube-proxy's rules.

    This is an error only while they keep addresses. It stays a warning afterwards, because their Pods reach no Service.
    """
    waits = {node: status.wait for node, status in snapshot.heard().items() if status.wait is not None}
    if nodes := [node for node, wait in waits.items() if wait.reason == KUBE_PROXY_LOST]:
        keeps_addresses = any(waits[node].keeps_addresses for node in nodes)
        effect = (
            "no other node can take over its addresses"
            if keeps_addresses
            else "other nodes take over its addresses if they can"
        )
        yield of_nodes(
            "KubeProxyRulesLost",
            nodes,
            "kube-proxy's rules are missing, as after a firewall's reload, "
            f"so the node forwards to no Service; {effect}",
            f"restart kube-proxy there: `{_RESTART.format(nodes[0])}`; "
            "keep the firewall from running `nft flush ruleset`",
            severity="error" if keeps_addresses else None,
        )


def check_reboots(snapshot: Snapshot) -> Iterator[Finding]:
    """Report nodes that keep rebooting.

    Speakers that started later have seen fewer reboots, so the highest count is used.
    """
    counts = Counter[str]()
    for status in snapshot.heard().values():
        counts |= Counter(status.ring.reboots)
    for count, nodes in grouped((str(count), node) for node, count in counts.items() if count >= REBOOTS):
        yield of_nodes(
            "NodeRebooting",
            nodes,
            f"it has rebooted {count} times in {WINDOW_S / 60:g} minutes",
            "if that was not intended, see `journalctl -b -1 -e` there, and keep addresses away with "
            f"`kubectl label node {nodes[0]} vipring.io/maintenance=true`",
        )
