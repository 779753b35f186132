"""Decides which addresses stay with an absent owner for a while. Pure.

See docs/internals/failover.md#an-absent-owner-keeps-its-addresses.

A *silent* owner keeps an address for the grace period if no relay would keep its connections: the next owner's service
proxy would reset them, and the old owner's return does not bring them back.

A *restarting* owner, whose speaker is being replaced, keeps an address while it would still win it and its kernel
forwards. In both cases the elected node answers ARP or NDP with the owner's MAC (announcer/layer2/standins.py).
"""

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, NamedTuple

from cluster.address import Address
from cluster.objects import Service
from election.election import Election
from election.model import node_refusal

LONGEST_S: Final = 5.0
"""The longest time from a dead owner's last sign of life to the takeover. MetalLB needs at least as long."""
EARLY_S: Final = 0.4
"""How much earlier a wait ends, because the main loop's next tick and the new owner's ARP probes take that long."""
DETECTION_S: Final = 0.4
"""For how long a member has usually been silent when it is accused. Only its monitors know the real time."""
PATIENT_DETECTION_S: Final = 2.0
"""Replaces DETECTION_S for PATIENCE_LASTS_S after a wrong declaration of death (docs/internals/ring.md)."""
PATIENCE_LASTS_S: Final = 600.0
UNSEEN_S: Final = 2.0
"""A member that wins an address this shortly before it is seen to leave may never have learnt of that."""
RESTART_S: Final = 60.0
"""The longest wait for a restarting owner. It covers the pull of an image. The relay's rules must outlast it."""

type Unrelayed = Collection[int] | None
"""The IP versions in which a member has no relay. None if it takes no part in these waits (`Meta.unrelayed`)."""


class Ended(StrEnum):
    """Why a wait for a restarting owner has ended before its return. The values are reasons in the log."""

    OVERDUE = "restartOverdue"
    KERNEL_SILENT = "kernelSilent"
    STAND_IN_FAILED = "standInFailed"
    OTHER_DEAD = "otherMemberDead"
    TAKEN_OVER = "takenOver"


class Kept(NamedTuple):
    """An address that stays with `owner` from `since` to `until` at the latest, although `elected` ranks first.

    `cause` is the change that elected that node. The owner is `restarting`, or else silent.
    """

    address: Address
    owner: str
    elected: str
    cause: str
    since: float
    until: float
    restarting: bool = False


class _Restart(NamedTuple):
    """When a restarting member left, and the absent owners for which it was standing in."""

    left_at: float
    stood_in_for: Collection[str]


class _Gain(NamedTuple):
    """When an address got its owner. `first` marks this speaker's first election for it, as at its own start."""

    at: float = -math.inf
    first: bool = False


@dataclass(slots=True)
class _Silence:
    """A member's silence, which began at `heard_at`."""

    heard_at: float
    unrelayed: Unrelayed
    dead: bool = False


class TakeoverWaits:
    """Overrules the election while an owner is absent. Times are monotonic seconds.

    For a silent owner, it and the elected node must both take part, and one of them must lack the relay. Every speaker
    reads that from the ring's metadata, so all agree. `services` is a live view of all Services, by key.
    """

    def __init__(self, election: Election, services: Mapping[str, Service], grace_s: float) -> None:
        self.api_service = ""
        """The key of the Service of the API servers' address, which never waits."""
        self.only_local = False
        """Whether only Services under the traffic policy Local wait, because the proxy keeps the others' connections.

        The ring does not carry it. Under policy Cluster only the successor acts on a wait, so its setting decides.
        """
        self._election = election
        self._services = services
        self._wait_s = min(grace_s, LONGEST_S) - EARLY_S
        self._kept: dict[Address, Kept] = {}
        self._reports: dict[str, Collection[int]] = {}
        self._silences: dict[str, _Silence] = {}
        self._restarts: dict[str, _Restart] = {}
        self._released: set[Address] = set()
        """The addresses whose wait for a restarting owner is to end at their next election."""
        self._patient_until: dict[str, float] = {}
        self._gains: dict[Address, _Gain] = {}
        """The addresses that got their owner in the last LONGEST_S."""

    @property
    def kept(self) -> Mapping[Address, Kept]:
        """A live view of the addresses whose move waits."""
        return self._kept

    def set_report(self, name: str, unrelayed: Unrelayed) -> None:
        """Set what a live member says of its relay. None also forgets a former member."""
        if unrelayed is None:
            self._reports.pop(name, None)
        else:
            self._reports[name] = unrelayed

    def record_silence(
        self, name: str, unrelayed: Unrelayed, now: float, *, heard_at: float | None, dead: bool
    ) -> None:
        """Record that a member is suspected or dead. `heard_at` is its last sign of life, if this node monitors it."""
        silence = self._silences.get(name)
        if silence is None:
            if heard_at is None:
                is_patient = now < self._patient_until.get(name, now)
                heard_at = now - (PATIENT_DETECTION_S if is_patient else DETECTION_S)
            silence = _Silence(heard_at, unrelayed)
            self._silences[name] = silence
        silence.dead = dead

    def record_life(self, name: str, now: float) -> None:
        """Record that a member is alive, which ends its silence if it had one."""
        silence = self._silences.pop(name, None)
        if silence is not None and silence.dead:
            self._patient_until[name] = now + PATIENCE_LASTS_S

    def record_restart(self, name: str, now: float, stood_in_for: Collection[str] = ()) -> None:
        """Record that a member has left the ring, and has said that it will be back."""
        self._restarts[name] = _Restart(now, stood_in_for)

    def end_restart(self, name: str) -> None:
        """Record that a member's start is complete, so that the election counts it again."""
        self._restarts.pop(name, None)

    def end_all_restarts(self) -> list[Address]:
        """End the waits for all restarting members, and return the addresses to elect again."""
        self._restarts.clear()
        return self.release(self._kept)

    def release(self, addresses: Iterable[Address]) -> list[Address]:
        """End these addresses' waits for a restarting owner, and return the addresses to elect again."""
        found = [each for each in addresses if each in self._kept and self._kept[each].restarting]
        self._released.update(found)
        return found

    def is_restarting(self, name: str) -> bool:
        """Whether a member has left in order to restart, and its start is not complete yet."""
        return name in self._restarts

    def forget(self, name: str) -> None:
        """Stop waiting for a member, because it has left the ring or its Node is deleted."""
        self._silences.pop(name, None)
        self._patient_until.pop(name, None)
        self._restarts.pop(name, None)

    def kept_by(self, name: str) -> list[Address]:
        """Return the addresses that stay with a node."""
        return [kept.address for kept in self._kept.values() if kept.owner == name]

    def may_wait_for(self, name: str, addresses: Iterable[Address]) -> bool:
        """Whether a member is silent, and one of the `addresses` that it still owns may be waiting for it.

        It can be true a moment before `choose_owner` has begun the wait.
        """
        silence = self._silences.get(name)
        if silence is None or silence.unrelayed is None:
            return False
        versions = set(silence.unrelayed).union(*self._reports.values())
        return bool(versions) and any(address.version in versions for address in addresses)

    def take_due(self, now: float) -> list[Kept]:
        """Return the addresses whose wait has run out, and forget the silences that are over."""
        for name, silence in list(self._silences.items()):
            # A suspicion can outlast the wait. Its record stays, or the death that follows would begin another wait.
            # That of a dead member outlasts it too, because a return soon afterwards makes the ring patient.
            if silence.dead and now >= silence.heard_at + 2 * LONGEST_S:
                del self._silences[name]
        self._restarts = {
            name: each for name, each in self._restarts.items() if now < each.left_at + RESTART_S
        }
        self._gains = {address: gain for address, gain in self._gains.items() if now < gain.at + LONGEST_S}
        return [kept for kept in self._kept.values() if now >= kept.until]

    def choose_owner(
        self, address: Address, previous: str | None, cause: str, now: float, *, first: bool
    ) -> str | None:
        """Return the owner of an address: the elected node, or `previous` while the move waits.

        `cause` is the change that has led to this call. `first` is true if the address is new to this speaker.
        """
        elected = self._election.owner(address)
        before = self._kept.pop(address, None)
        is_released = address in self._released
        self._released.discard(address)
        if elected is None or elected == previous:
            return elected
        if previous is not None and not is_released:
            began = Kept(address, previous, elected, cause, now, now)
            if previous in self._restarts:
                kept = self._wait_for_restart(began, before)
            else:
                kept = self._wait_for_silence(began, before)
            if kept is not None and now < kept.until:
                self._kept[address] = kept
                return previous
        self._gains[address] = _Gain(now, first)
        return elected

    def _wait_for_restart(self, new: Kept, before: Kept | None) -> Kept | None:
        """Return the wait for a restarting owner, which is `new` unless one has begun `before`. None for no wait."""
        address = new.address
        keys = self._election.services(address)
        # A floating next hop has no Service.
        if self.api_service in keys or not any(key in self._services for key in keys):
            return None
        # Without a speaker, the owner would go on spreading to nodes that have gone. The relay makes a move harmless.
        if any(view.spread for view in self._election.views(address)):
            return None
        restart = self._restarts[new.owner]
        # A speaker that has started lately takes a mere stand-in for the owner, because it never knew the real one.
        if self._election.owner_if_alive(address, [new.owner, *restart.stood_in_for]) != new.owner:
            return None
        if before is not None and before.restarting:
            # The former successor may have taken the address over unnoticed, so a wait never passes to another one.
            return before if before.elected == new.elected else None
        # If the owner has never announced the address, clients still have the MAC of the owner before it.
        gain = self._gains.get(address, _Gain())
        if not gain.first and gain.at > restart.left_at - UNSEEN_S:
            return None
        return new._replace(until=restart.left_at + RESTART_S, restarting=True)

    def _wait_for_silence(self, new: Kept, before: Kept | None) -> Kept | None:
        """Like `_wait_for_restart`, for an owner that may be silent."""
        silence = self._silences.get(new.owner)
        if silence is None or not self._would_reset(new.address, silence, new.elected):
            return None
        if not self._may_stay(new.address, new.owner):
            return None
        kept = new if before is None else new._replace(cause=before.cause, since=before.since)
        return kept._replace(until=silence.heard_at + self._wait_s)

    def _would_reset(self, address: Address, silence: _Silence, elected: str) -> bool:
        """Whether a move to `elected` would reset connections that are worth the wait."""
        successor = self._reports.get(elected)
        if silence.unrelayed is None or successor is None:
            return False
        if address.version not in (*silence.unrelayed, *successor):
            return False
        # An owner that fell silent before it could announce the address has no connections to it.
        if silence.heard_at < self._gains.get(address, _Gain()).at + EARLY_S:
            return False
        keys = self._election.services(address)
        if self.api_service in keys:
            return False
        specs = (self._services[key].spec for key in keys if key in self._services)
        at_risk = (spec for spec in specs if not self.only_local or spec.external_traffic_policy == "Local")
        return any(port.protocol == "TCP" for spec in at_risk for port in spec.ports)

    def _may_stay(self, address: Address, owner: str) -> bool:
        """Whether only its silence, or the unready endpoints that follow from it, speak against the owner."""
        election = self._election
        is_refused = node_refusal(election.node(owner), election.order, anycast=False) is not None
        if election.in_maintenance(owner) or is_refused:
            return False
        return any(election.barred(key, owner) is None for key in election.services(address))
