"""Finds out whether the drill's node has failed, and whether all nodes are up."""

import itertools
import socket
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from enum import Enum, auto
from typing import Final, NamedTuple

import anyio

from cluster.objects import Node
from cluster.text import few
from speaker.ringstatus import RingStatus
from speaker.status import SpeakerStatus
from vipring.drill.client import Client
from vipring.drill.cluster import Cluster
from vipring.drill.errors import DrillError
from vipring.drill.target import Role, Target
from vipring.drill.watch import Tell, within
from vipring.health.announcements import announcement
from vipring.kube.pods import RunningPod

SILENT_S: Final = 5.0
"""After this long without an answer, the API server is taken to have failed with the node."""
CHECK_S: Final = 10.0
"""The time limit for one check of all nodes. A connection to a dead API server would hang for 30 s."""
MISSES: Final = 3
"""With the ring off, the node has failed once its speaker misses this many requests in a row, over SILENT_S."""
_DISCARD_PORT: Final = 9


def down_nodes(nodes: Iterable[Node], pods: Mapping[str, RunningPod], ring: RingStatus) -> dict[str, str]:
    """Return the nodes that are not up, each with the reason.

    The ring knows of a death at once. Kubernetes needs 40 s, but also knows the nodes without a speaker.
    """
    down = {name: "its speaker is not ready" for name, pod in pods.items() if not pod.ready}
    down |= dict.fromkeys(ring.missing, "it is missing from the ring")
    for node in nodes:
        if not any(each.type == "Ready" and each.status == "True" for each in node.status.conditions):
            down[node.metadata.name] = "its Node is not Ready"
    return dict(sorted(down.items()))


class Progress(Enum):
    """How far the drill's node has come on its way back."""

    SILENT = auto()
    """Its speaker does not answer, or cannot be asked."""
    STARTING = auto()
    """Its speaker answers, but is not known to be ready on a Ready Node."""
    UP = auto()


class Health(NamedTuple):
    """The state of the drill's `node`, and `why` the whole cluster is not complete, or ""."""

    node: Progress
    why: str


async def check_health(cluster: Cluster, aim: Target) -> Health:
    """Check all nodes. The drill's node must answer, because its Pod's status lags."""
    node = Progress.SILENT
    try:
        with anyio.fail_after(CHECK_S):
            pods = await cluster.speakers()
            if aim.node not in pods:
                return Health(node, f"{aim.node} has no speaker Pod")
            own = await cluster.status([pods[aim.node]], aim.service)
            node = Progress.STARTING
            down = down_nodes(await cluster.nodes(), pods, own.ring)
            if own.ready and aim.node not in down:
                node = Progress.UP
            if down:
                return Health(node, few(f"{name} is down ({why})" for name, why in down.items()))
            if not own.ready:
                return Health(node, f"the speaker on {aim.node} is not ready")
            if aim.role is Role.OWNER and not await is_announced(cluster, aim):
                return Health(node, f"nobody announces {aim.address}")
    except TimeoutError:
        return Health(node, f"the API server does not answer within {CHECK_S:g} s")
    except DrillError as error:
        return Health(node, str(error))
    return Health(node, "")


async def is_seen_dead(cluster: Cluster, aim: Target) -> bool:
    """Return whether another speaker confirms the node's death. An error confirms nothing."""
    with suppress(DrillError), anyio.move_on_after(CHECK_S):
        others = [pod for node, pod in (await cluster.speakers()).items() if node != aim.node]
        return is_dead(aim, await cluster.status(others, aim.service))
    return False


async def is_announced(cluster: Cluster, aim: Target) -> bool:
    """Return whether the node that the other speakers have elected announces the layer 2 address."""
    pods = await cluster.speakers()
    others = [pod for node, pod in pods.items() if node != aim.node]
    seen = await cluster.status(others, aim.service)
    vip = next((vip for vip in seen.vips if vip.address == aim.address), None)
    if vip is None or vip.owner not in pods:
        return False
    return announcement(vip, await cluster.status([pods[vip.owner]], aim.service)).announcing is True


def is_dead(aim: Target, seen: SpeakerStatus) -> bool:
    """Return whether another speaker's ring no longer has the node as a live member."""
    states = {member.name: member.state for member in seen.ring.members}
    return seen.ring.enabled and states.get(aim.node) not in ("alive", "suspect")


def has_moved(aim: Target, seen: SpeakerStatus) -> bool:
    """Return whether a speaker's status shows that the node has lost its layer 2 address."""
    owners = {vip.owner for vip in seen.vips if vip.address == aim.address}
    return aim.role is Role.OWNER and aim.node not in owners


class FailureWatch:
    """Asks the other speakers in turn whether the node has failed.

    `pods` are the speakers' Pods, listed before the failure, because the API server may fail with the node.
    A move of the address counts as the failure only `by_hand`: a power command must be seen to stop the node.
    """

    def __init__(
        self, cluster: Cluster, aim: Target, pods: Mapping[str, RunningPod], client: Client, *, by_hand: bool
    ) -> None:
        self._by_hand = by_hand
        self._misses: list[float] = []
        """When each request began that the node's speaker has missed since its last answer."""
        self._cluster = cluster
        self._aim = aim
        self._pods = pods
        self._client = client
        self._witnesses = itertools.cycle(pod for node, pod in pods.items() if node != aim.node)
        self._began = time.monotonic()
        self._answered = self._began

    @property
    def silent(self) -> bool:
        """Whether no speaker has answered through the API server for a while."""
        return time.monotonic() - self._answered > SILENT_S

    async def wait(self, seconds: float, tell: Tell) -> bool:
        """Wait until the node has failed, or return False after `seconds`."""
        self._answered = time.monotonic()
        if not await within(seconds, self._has_failed):
            return False
        if self.silent:
            tell(
                f"requests fail, and the API server does not answer: it seems to have died with {self._aim.node}"
            )
        else:
            tell(f"{self._aim.node} is down")
        return True

    async def _has_failed(self) -> bool:
        try:
            seen = await self._cluster.status([next(self._witnesses)], self._aim.service)
        except DrillError:
            until = self._client.settled
            return self.silent and self._client.snapshot().disturbed(self._began, until)
        if self._by_hand and has_moved(self._aim, seen):
            failed = True
        else:
            failed = is_dead(self._aim, seen) if seen.ring.enabled else await self._stays_silent()
        self._answered = time.monotonic()
        return failed

    async def _stays_silent(self) -> bool:
        """Ask the node's own speaker once more, and return whether it has been silent for too long."""
        began = time.monotonic()
        with suppress(DrillError):
            await self._cluster.status([self._pods[self._aim.node]], self._aim.service)
            self._misses.clear()
            return False
        self._misses.append(began)
        return len(self._misses) >= MISSES and time.monotonic() - self._misses[0] >= SILENT_S


def is_this_machine(address: str) -> bool:
    """Return whether a node's address is one of this machine's. No packet is sent."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as sock:
        # A bind would succeed for any address with ip_nonlocal_bind, which load balancers often set.
        sock.connect((address, _DISCARD_PORT))
        return bool(sock.getsockname()[0] == address)
    return False
