"""The JSON document of `GET /members`, which reporters follow: who is alive and who is dead. Pure."""

from __future__ import annotations

import math
import zlib
from typing import Final

import msgspec

from gossip.member import MemberView
from gossip.outputs import MemberDead, MemberJoined, MemberLeft, MembershipEvent
from speaker.ring.table import MemberTable

WAIT_S: Final = 5.0
"""How long a request waits for a change. Reporters give up on an answer 2 s later, so a longer wait breaks them."""
PROBE_GAP_S: Final = 0.1
"""The least time between two probes of the gateway, however many requests come."""
PROBE_AGAIN_S: Final = 0.5
"""How often a speaker that is alone probes its gateway while a request waits."""
_UNPROVEN: Final = 2
"""After so many probes without a reply, the gateway counts as lost. With one, a slow reply would pause the reporter."""
_MAX_DEAD: Final = 256
"""The most dead members that are remembered. The oldest are dropped first."""


class Members(msgspec.Struct, frozen=True):
    """What the speaker on `node` knows. A member that has left gracefully is neither `alive` nor `dead`.

    `boot` differs after each boot of the node. `gateway` is true if this speaker is alone, and its gateway answers.
    `resets` is true if it is set to reset connections to marked Pods. `revision` changes with any other field.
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
        """Take in an event of the ring."""
        if isinstance(event, MemberDead | MemberLeft | MemberJoined):
            self._dead.pop(event.view.name, None)
        if isinstance(event, MemberDead):
            self._dead[event.view.name] = event.view
            if len(self._dead) > _MAX_DEAD:
                del self._dead[next(iter(self._dead))]

    def probed(self, *, link_proven: bool) -> None:
        """A probe of a member by ARP or NDP has ended. Without other members, only the gateway can prove the link."""
        self._unproven = 0 if link_proven else self._unproven + 1

    def to_probe(self, members: MemberTable, now: float) -> MemberView | None:
        """A dead member to probe now, because that probes the gateway too. None unless this speaker is alone."""
        if not self._is_alone(members) or now - self._probed_at < PROBE_GAP_S:
            return None
        self._probed_at = now
        return next(reversed(self._dead.values()), None)

    def document(self, members: MemberTable) -> Members:
        """The document. `members` may be ahead of the events that `heard` has had."""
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
