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
    """No verdict yet."""
    PROVEN = "proven"
    """Relayed packets arrive there and are forwarded. Only such neighbours are in relay groups."""
    ALIVE = "alive"
    """Its kernel or an endpoint on it answers, but it is behind a router or its proofs fail."""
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
    """An address of a node has a new state."""

    node: str
    address: Address
    state: State


@dataclass(frozen=True, slots=True)
class Verdicts:
    """The result of all probes so far."""

    proven: Mapping[Link, Mapping[str, bytes]] = field(default_factory=dict)
    """The packed address of each proven neighbour. A second network has those of its carrier, or none.

    In a large cluster, this includes the neighbours that are assumed to relay (selection.py).
    """
    avoided: frozenset[str] = frozenset()
    """The nodes outside the ring whose kernel does not answer or has only just returned."""
    silent: frozenset[str] = frozenset()
    """The avoided nodes whose kernel does not answer."""
    in_grace: frozenset[str] = frozenset()
    """The nodes whose grace period runs. One that is proven again stays for RETURN_S at most."""
    filtering: Mapping[Link, frozenset[str]] = field(default_factory=dict)
    """The proven neighbours that fail the path proof of a second network. One is enough: a search may end there."""
    heard: frozenset[str] = frozenset()
    """The avoided nodes whose kernel has answered before."""
    awaited: frozenset[str] = frozenset()
    """The nodes for which packets of unknown connections wait. Without a majority, they stay beyond their grace period."""
    majority: bool = True
    """Whether at least half of the speakers' nodes answer."""
    without_speaker: frozenset[str] = frozenset()
    """The avoided nodes that have no speaker. The ring cannot confirm their death, so no open connection is ended."""

    @property
    def dead(self) -> frozenset[str]:
        """The silent nodes whose connections may be reset. One that has never answered may be behind a firewall."""
        return (self.silent & self.heard) - self.without_speaker
