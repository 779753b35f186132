"""Builds the JSON document of `GET /members`, from which reporters learn which nodes are dead. Pure."""

import math
import zlib
from collections.abc import Callable
from typing import Final

import msgspec

from gossip.member import MemberView
from gossip.outputs import MemberDead, MemberJoined, MemberLeft, MembershipEvent
from speaker.options import DEFAULT_GRACE_S
from speaker.ring.table import MemberTable

WAIT_S: Final = 5.0
"""How long a long poll of /members stays silent. Reporters time out 2 s later, so do not raise it."""
KEEPALIVES: Final = 5
"""How often a long poll with keepalives is extended by WAIT_S. A keepalive costs far less than a new request."""
PROBE_GAP_S: Final = 0.1
"""The minimum interval between the ARP or NDP probes of the gateway that requests for /members trigger."""
PROBE_AGAIN_S: Final = 0.5
"""The interval of gateway probes during a long poll of /members, while this speaker is the only live member."""
_UNPROVEN: Final = 2
"""The number of unanswered probes after which the gateway counts as unreachable.

In a two-node cluster, the reporter acts on a node's death only while the survivor reaches its gateway. A single slow
reply must not interrupt that.
"""
_MAX_DEAD: Final = 256
"""The most dead members that are remembered. The oldest are dropped first."""


class Members(msgspec.Struct, frozen=True):
    """The response of /members: the live and dead ring members, as one speaker sees them."""

    node: str
    """The speaker's node."""
    boot: str
    """A text that differs after each boot of that node."""
    alive: tuple[str, ...]
    """The names of the live members, including suspected ones."""
    dead: tuple[str, ...]
    """The names of the dead members. One that has left gracefully is in neither list."""
    gateway: bool
    """True if the speaker is alone, and its default gateway answers ARP or NDP."""
    revision: str = ""
    """It changes with any other field.

    `/members?after=REVISION` waits up to 5 s for a change. With `&keepalive=true` it waits up to 30 s, and sends a
    newline every 5 s.
    """
    resets: bool = False
    """True if the speaker is set to [reset connections](reporter.md#open-connections) to marked Pods."""
    grace_s: float = DEFAULT_GRACE_S
    """The speaker's [grace period](failover.md#open-connections), in seconds."""
    waited_for: tuple[str, ...] = ()
    """The dead members whose addresses [still stay with them](failover.md#without-the-relay)."""


class Liveness:
    """Remembers the dead members, which the ring forgets after 30 s, before Kubernetes has noticed their death."""

    def __init__(
        self,
        node: str,
        boot: str,
        *,
        resets: bool = False,
        grace_s: float = DEFAULT_GRACE_S,
        is_waited_for: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._node = node
        self._boot = boot
        self._resets = resets
        self._grace_s = grace_s
        self._is_waited_for = is_waited_for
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
        """Record the result of a link check: `link_proven` is true if another host answered this node's ARP or NDP.

        While no other member is alive, the result is taken to show whether the gateway is reachable.
        """
        self._unproven = 0 if link_proven else self._unproven + 1

    def take_probe_target(self, members: MemberTable, now: float) -> MemberView | None:
        """Return a dead member to probe by ARP or NDP. The aim is to test the gateway, which is probed along with it.

        Return None if no member is dead, if another member is alive, or if the last probe was too recent.
        """
        if not self._is_alone(members) or now - self._probed_at < PROBE_GAP_S:
            return None
        self._probed_at = now
        return next(reversed(self._dead.values()), None)

    def document(self, members: MemberTable) -> Members:
        """Build the response of /members from the ring's current member table and the deaths remembered here."""
        dead = {*self._dead, *members.dead}.difference(members.present.values, members.left)
        found = Members(
            node=self._node,
            boot=self._boot,
            alive=tuple(sorted(members.present.values)),
            dead=tuple(sorted(dead)),
            gateway=self._is_alone(members) and self._unproven < _UNPROVEN,
            resets=self._resets,
            grace_s=self._grace_s,
            waited_for=tuple(sorted(filter(self._is_waited_for, dead))),
        )
        return msgspec.structs.replace(found, revision=f"{zlib.crc32(msgspec.json.encode(found)):08x}")

    def _is_alone(self, members: MemberTable) -> bool:
        return members.present.values.keys() <= {self._node}
