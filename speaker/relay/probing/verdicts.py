"""What the probes of speaker/relay/probing/nodeprobes.py show about the other nodes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from cluster.address import Address
from speaker.relay.topology import Link


class State(StrEnum):
    """What the probes show about one address of a node."""

    PROBING = "probing"
    """The probes have no result yet."""
    PROVEN = "proven"
    """A verified neighbour: it receives and forwards relayed packets. Only such nodes are in relay groups."""
    ALIVE = "alive"
    """The node's kernel or one of its Pods answers, but it cannot relay: it is behind a router, or fails relay probes."""
    SILENT = "silent"


class ProbedNeighbour(NamedTuple):
    """One probed address, for /status. `interface` is empty behind a router."""

    node: str
    address: Address
    interface: str
    state: State
    avoided: bool


@dataclass(frozen=True, slots=True)
class NeighbourChanged:
    """Reports that the probe state of another node's address has changed."""

    node: str
    address: Address
    state: State


@dataclass(frozen=True, slots=True)
class ProbeResults:
    """The result of all probes so far."""

    proven: Mapping[Link, Mapping[str, bytes]] = field(default_factory=dict)
    """The packed address of each verified neighbour, by link and node name.

    A secondary network has the neighbours of its transit link, or none. In a large cluster, this includes the
    neighbours that are assumed to relay (selection.py).
    """
    avoided: frozenset[str] = frozenset()
    """The nodes whose Pods get no new connections: they are outside the ring, and unreachable or only just back."""
    silent: frozenset[str] = frozenset()
    """The subset of `avoided` that currently answers no pings."""
    in_grace: frozenset[str] = frozenset()
    """The nodes whose grace period is running. A node that is verified again stays for at most RETURN_S."""
    filtering: Mapping[Link, frozenset[str]] = field(default_factory=dict)
    """For each secondary network, the verified neighbours that drop its relayed packets.

    A single one disables relaying for that network, because a packet's search for its connection may end there.
    """
    heard: frozenset[str] = frozenset()
    """The subset of `avoided` that has answered a probe at some time."""
    awaited: frozenset[str] = frozenset()
    """The unreachable nodes that may return, for whose sake unknown connections' packets are dropped instead of reset.

    While this node reaches no majority, they stay in the set beyond their grace period.
    """
    majority: bool = True
    """Whether at least half of the speakers' nodes answer."""
    without_speaker: frozenset[str] = frozenset()
    """The avoided nodes that have no speaker. The ring cannot confirm their death, so no open connection is ended."""

    @property
    def dead(self) -> frozenset[str]:
        """The unreachable nodes whose connections may be reset.

        A node that has never answered is left out, because it may be behind a firewall.
        """
        return (self.silent & self.heard) - self.without_speaker
