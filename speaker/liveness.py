"""Builds the JSON document of `GET /members`, from which reporters learn which nodes are dead. Pure."""

from __future__ import annotations

import math
import zlib
from typing import Final

import msgspec

from gossip.member import MemberView
from gossip.outputs import MemberDead, MemberJoined, MemberLeft, MembershipEvent
from speaker.ring.table import MemberTable

WAIT_S: Final = 5.0
"""How long a long poll of /members waits for a change. Reporters time out 2 s later, so do not raise it."""
PROBE_GAP_S: Final = 0.1
"""The least time between two probes of the gateway, however many requests come."""
PROBE_AGAIN_S: Final = 0.5
"""The interval of gateway probes during a long poll of /members, while this speaker is the only live member."""
_UNPROVEN: Final = 2
"""The number of unanswered probes after which the gateway counts as unreachable.

With 1, a single slow reply would pause the reporter.
"""
_MAX_DEAD: Final = 256
"""The most dead members that are remembered. The oldest are dropped first."""


class Members(msgspec.Struct, frozen=True):
    """The response of /members: the live and dead ring members, as seen by the speaker on `node`.

    A member that has left gracefully is in neither list. `boot` differs after each boot of the node. `gateway`: this
    speaker is the only live member, and its gateway replies. `resets`: it is configured to reset connections to Pods
    that the reporter has marked. `revision` changes with any other field.
    """

    node: str
    boot: str
    alive: tuple[str, ...]
    dead: tuple[str, ...]
    gateway: bool
    revision: str = ""
    resets: bool = False


class Liveness:
    """Remembers the dead members, which the ring forgets after 30 s, before Kubernetes has noticed their death."""

    def __init__(self, node: str, boot: str, *, resets: bool = False) -> None:
        self._node = node
        self._boot = boot
        self._resets = resets
        self._dead: dict[str, MemberView] = {}
        self._unproven = _UNPROVEN
        self._probed_at = -math.inf

    def heard(self, event: MembershipEvent) -> None:
        """Update the list of dead members from a membership event."""
        if isinstance(event, MemberDead | MemberLeft | MemberJoined):
            self._dead.pop(event.view.name, None)
        if isinstance(event, MemberDead):
            self._dead[event.view.name] = event.view
            if len(self._dead) > _MAX_DEAD:
                del self._dead[next(iter(self._dead))]

    def probed(self, *, link_proven: bool) -> None:
        """Record whether any host replied during an ARP or NDP probe of a member.

        When no other member is alive, such a reply can only be the gateway's.
        """
        self._unproven = 0 if link_proven else self._unproven + 1

    def to_probe(self, members: MemberTable, now: float) -> MemberView | None:
        """Return a dead member to probe, because probing a member also checks that the gateway is reachable.

        Return None if another member is alive, or if the last probe was too recent.
        """
        if not self._is_alone(members) or now - self._probed_at < PROBE_GAP_S:
            return None
        self._probed_at = now
        return next(reversed(self._dead.values()), None)

    def document(self, members: MemberTable) -> Members:
        """Build the response of /members. `members` may already reflect events not yet passed to `heard`."""
        dead = {*self._dead, *members.dead}.difference(members.present.values, members.left)
        found = Members(
            node=self._node,
            boot=self._boot,
            alive=tuple(sorted(members.present.values)),
            dead=tuple(sorted(dead)),
            gateway=self._is_alone(members) and self._unproven < _UNPROVEN,
            resets=self._resets,
        )
        return msgspec.structs.replace(found, revision=f"{zlib.crc32(msgspec.json.encode(found)):08x}")

    def _is_alone(self, members: MemberTable) -> bool:
        return members.present.values.keys() <= {self._node}
