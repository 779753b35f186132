"""A rolling update of real speakers under open TCP connections."""

import json
import math
import random
import sys
import time
from pathlib import Path
from typing import Final

from bench.facts import ROOT
from bench.scale.results import Figures
from bench.scale.site import POOL, Site, in_parallel, ip, wait
from chaos.instruments import backend
from chaos.lab import sysctls
from chaos.lab.plan import CLIENT, NodePlan

_SERVICES_A_NODE: Final = 2
_PODS: Final = 3
_FIRST_STARTS_AT_ONCE: Final = 5
_KUBELET_S: Final = 1.0
"""From the end of a Pod until its successor's process starts."""
_SETTLE_S: Final = 5.0


class Update:
    """A cluster of `size` real speakers.

    Each connection is masqueraded on its first node, so only the relay saves it at a move.
    """

    def __init__(self, size: int, source: Path, logs: Path, *, relay: bool) -> None:
        site = Site(size, source, logs, [] if relay else ["--relay=off"])
        self._site = site
        self._nodes = site.plan.names
        self._addresses = [str(POOL[1 + number]) for number in range(_SERVICES_A_NODE * size)]
        pods = {node.name: self._start_pod(node) for node in site.plan.nodes[:_PODS]}
        for node in self._nodes:
            site.add_node(node, site.address(node))
        site.add_services(dict.fromkeys(self._addresses, pods), self._nodes)
        in_parallel(site.start_speaker, self._nodes, _FIRST_STARTS_AT_ONCE)
        self._settle()

    def _start_pod(self, node: NodePlan) -> str:
        pod = f"pod-{node.name}"
        gateway = node.pod_network[1]
        address = node.pod_network[2]
        ip([f"netns add {pod}"])
        sysctls.reset(pod)
        pair = f"link add veth0 type veth peer name eth0 netns {pod}"
        ip(
            [pair, f"addr add {gateway}/32 dev veth0", "link set veth0 up", f"route add {address} dev veth0"],
            node.name,
        )
        ip([f"addr add {address}/24 dev eth0", "link set eth0 up", f"route add default via {gateway}"], pod)
        self._site.spawn(pod, pod, [sys.executable, "-I", "-S", backend.__file__], POD_NAME=pod)
        return str(address)

    def _settle(self) -> None:
        wait("a whole ring", lambda: self._site.ring_has(len(self._nodes)), 60)
        time.sleep(_SETTLE_S)

    def _replace(self, node: str) -> None:
        self._site.stop_speaker(node)
        time.sleep(_KUBELET_S)
        self._site.start_speaker(node)

    def _moves(self) -> int:
        """How often an address has changed its node. A new speaker also announces those that have stayed."""
        owners: dict[str, str] = {}
        moves = 0
        for entry in self._site.logged("serviceAnnounced"):
            moves += owners.get(entry.line.ip, entry.node) != entry.node
            owners[entry.line.ip] = entry.node
        return moves

    def roll(self, percent: int) -> Figures:
        """Replace all speakers as the DaemonSet controller does.

        It rounds the share up, and goes on whenever a Pod is ready.
        """
        site = self._site
        at_once = math.ceil(len(self._nodes) * percent / 100)
        order = random.Random(percent).sample(self._nodes, len(self._nodes))
        command = [sys.executable, "-m", "bench.scale.clients", *self._addresses]
        with site.spawn(
            CLIENT.name, f"clients-{percent}", command, piped=True, PYTHONPATH=str(ROOT)
        ) as clients:
            clients.stdout.readline()
            moves = self._moves()
            deaths = len(site.logged("memberDead"))
            began = time.monotonic()
            in_parallel(self._replace, order, at_once)
            seconds = time.monotonic() - began
            self._settle()
            counts = json.loads(clients.communicate(timeout=60)[0])
        return counts | {
            "at_once": at_once,
            "seconds": seconds,
            "moves": self._moves() - moves,
            "deaths_logged": len(site.logged("memberDead")) - deaths,
        }
