"""The finding for speakers that wait after their node's boot. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.text import few
from speaker.status import BOOT_WAIT_S, KUBE_PROXY, POD_NETWORK
from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot
from vipring.health.words import of_nodes


def check_boot_waits(snapshot: Snapshot) -> Iterator[Finding]:
    """One finding for the nodes that wait for kube-proxy, and up to two for those that wait for the Pod network."""
    waits = {node: each.wait for node, each in snapshot.heard().items() if each.wait is not None}
    for reason, keeps, awaited, suspect in (
        (KUBE_PROXY, False, "kube-proxy", "kube-proxy's Pod"),
        (POD_NETWORK, False, "the Pod network", "the network plugin's Pod"),
        (POD_NETWORK, True, "the Pod network", "the network plugin's Pod"),
    ):
        if nodes := [
            node for node, each in waits.items() if (each.reason, each.keeps_addresses) == (reason, keeps)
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
                f"the wait ends within {BOOT_WAIT_S} s; check {suspect} there",
            )
