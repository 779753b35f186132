"""Passes decisions and ring members to the responder, and tracks the state of this node's claims. Sans-IO."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address
from typing import Final, NamedTuple

from announcer.layer2.claims.states import ANSWERING, Reason, State
from announcer.layer2.conflicts import Contest, Who
from announcer.layer2.messages import ClaimChanged, ForeignAnswer
from announcer.layer2.priority import LAST_TURN
from announcer.layer2.process.handle import Responder
from announcer.layer2.segment.evidence import Answer
from announcer.layer2.wire.signed import name_hash
from cluster.address import Address, Network
from gossip.fastlane.watch import WireAnswer
from gossip.member import MemberState, MemberView
from gossip.meta import Meta
from speaker.decide.changes import Decisions, Offer
from speaker.layer2.idle import IdleResponder
from speaker.logevents import Line
from speaker.ring.members import seen

WIRE_ANSWERS: Final[Mapping[Answer, WireAnswer]] = {
    Answer.ANSWERED: WireAnswer.ANSWERED,
    Answer.SILENT: WireAnswer.SILENT,
    Answer.NO_WIRE: WireAnswer.NO_WIRE,
}
"""The ring's words for what the responder found out of a member."""


MAX_NAMED: Final = 1_000
"""Speakers with another ring secret that are remembered: anybody on the segment can make up more."""
_ANNOUNCED_BY_ANOTHER: Final = (Reason.HOLDER_ANSWERS, Reason.OTHER_ANNOUNCES)


@dataclass(frozen=True, slots=True)
class ClaimView:
    """Where the claim for one address stands; `holder` is the member that holds it, empty for none.

    `since` is when it came into this state, in monotonic seconds; `answering` whether this node answers in it; `mac` who else
    answers for it, where it is conflicted or another machine uses it, else empty.
    """

    state: str
    reason: str
    holder: str
    since: float
    answering: bool
    mac: str = ""


class _Location(NamedTuple):
    """A member's address in the ring. `plain`: it runs other software, such as MetalLB."""

    address: Address
    plain: bool


_FOLLOWS: Final[Mapping[Contest, str]] = {
    Contest.DEFENDED: "; this node, which owns it, announces it again, once in 10 s at most",
    Contest.GIVEN_UP: "; this node, which owns it, goes on answering, but has announced it in vain and does not any more",
}
"""What is done about it."""


def _whose(who: Who, member: str) -> str:
    """Whose MAC it is, in words."""
    match who:
        case Who.HOST | Who.MEMBER:
            return f"the MAC of node {member}" if member else "no speaker's MAC"
        case Who.OTHER_RING:
            return "a speaker with another ring secret"
        case Who.EVERYTHING:
            return "a host that answers for every address (proxy ARP)"
        case Who.PLAIN:
            return f"the MetalLB speaker of node {member}" if member else "a MetalLB speaker, perhaps"


def word_of(value: State | Reason) -> str:
    """A state or reason as logs, status and metrics spell it."""
    head, *rest = value.name.lower().split("_")
    return head + "".join(part.capitalize() for part in rest)


def _unable(view: MemberView, version: int) -> frozenset[Network] | None:
    """The prefixes of one family whose addresses a member may not own, none for all addresses; None where it may own every address."""
    lost = seen(view)
    return frozenset() if lost is None else frozenset(one for one in lost if one.version == version) or None


def _in_order(addresses: Iterable[Address]) -> list[Address]:
    """Of a set: its own order differs from process to process, and a simulation has to replay from its seed."""
    return sorted(addresses, key=int)


STATES: Final = tuple(map(word_of, State))
"""The states of a claim in the words of logs, status and metrics (docs/internals/claims.md)."""


def turn_of(priority: int) -> int:
    """When the addresses of a pool with this priority have their turn: the lowest one that is not 0 goes first."""
    return priority or LAST_TURN


_NOWHERE: Final[Mapping[int, Address]] = {4: ip_address("0.0.0.0"), 6: ip_address("::")}  # noqa: S104 - no address to listen at


class Claims:
    """This node's claims as the responder knows them. One task owns it.

    Only members with our Meta take part: a plain member (MetalLB) neither asks nor hands over, so an address goes to it at
    once, and comes from it whatever it answers. `foreign_answers` counts what was told of answers by something that is no speaker.
    """

    def __init__(self, node: str, responder: Responder | IdleResponder, version: int = 4) -> None:
        self.foreign_answers = 0
        self._node = node
        self._version = version
        self._responder: Responder | IdleResponder = responder
        self._keys: Sequence[bytes] | None = None
        self._ours: set[str] = set()
        self._plain: set[str] = set()
        self._unable: dict[str, frozenset[Network]] = {}
        """Those of `_ours` that say that they may not own addresses, with the prefixes of these, none for all."""
        self._owned: set[Address] = set()
        self._known: set[Address] = set()
        self._turns: dict[Address, int] = {}
        self._yielding: dict[Address, str] = {}
        self._views: dict[Address, ClaimView] = {}
        self._located: dict[str, _Location] = {}
        """What the responder was told of where members are in the ring, and which are plain."""
        self._nodes: dict[str, str] = {}
        """Names of Kubernetes' nodes by their hashes in hexadecimal, for members that the ring has never met."""
        self._contested: dict[Address, str] = {}
        """The MAC that another machine uses an address with that is announced here."""
        self._named: set[bytes] = set()
        """MACs of speakers with another ring secret that a line has named."""
        self._conflicts: dict[Address, str] = {}
        """The MAC that was told of last where an address is not announced for its sake."""

    # What Kubernetes and the ring say

    def know(self, node: str) -> None:
        """There is a node of this name."""
        self._nodes[name_hash(node).hex()] = node

    def name_of(self, hashed: bytes) -> str:
        """The node with this hashed name."""
        told = self._responder.name_of(hashed)
        return self._nodes.get(told, told)

    def introduce(self, keys: Sequence[bytes]) -> None:
        """The ring has these keys (the first one signs); from the first call on the wire is asked before announcing."""
        self._keys = keys
        self._responder.introduce(self._node, keys)

    def wake(self, responder: Responder) -> None:
        """Tell a responder that was asleep what has been said since the start."""
        self._responder = responder
        if self._keys is not None:
            responder.introduce(self._node, self._keys)
        for plain in (False, True):
            if places := {name: place for name, (place, other) in self._located.items() if other is plain}:
                responder.locate(places, plain=plain)
        responder.set_members(self._ours, alive=True)
        unable, self._unable = self._unable, {}
        self._set_unable(unable)

    @property
    def ring_is_here(self) -> bool:
        """Whether the ring has members at addresses of this family, which may be doubted and asked."""
        return any(not plain for _, plain in self._located.values())

    def set_members(self, views: Iterable[MemberView]) -> None:
        """These are all members of the ring."""
        others = {view.name: view for view in views if self._is_other(view)}
        ours = {name for name, view in others.items() if self._takes_part(view)}
        gone, self._ours, self._plain = self._ours - ours, ours, others.keys() - ours
        self._locate(others.values())
        self._lose(self._located.keys() - others.keys())
        self._responder.set_members(gone, alive=False)
        self._responder.set_members(ours, alive=True)
        self._set_unable(
            {name: unable for name in ours if (unable := _unable(others[name], self._version)) is not None}
        )

    def member_changed(self, view: MemberView) -> None:
        """A member came, went or changed."""
        is_other = self._is_other(view)
        takes_part = is_other and self._takes_part(view)
        if is_other:
            self._locate([view])
        else:
            self._lose([view.name])
        (self._plain.add if is_other and not takes_part else self._plain.discard)(view.name)
        if takes_part != (view.name in self._ours):
            (self._ours.add if takes_part else self._ours.discard)(view.name)
            left = view.state is MemberState.LEFT
            self._responder.set_members([view.name], alive=takes_part, left=left)
        unable = _unable(view, self._version) if takes_part else None
        others = {name: lost for name, lost in self._unable.items() if name != view.name}
        self._set_unable(others if unable is None else {**others, view.name: unable})

    def _locate(self, views: Iterable[MemberView]) -> None:
        """Where a network loses signatures, and with plain members, an address in the ring tells whose a MAC is."""
        moved: dict[bool, dict[str, Address]] = {}
        for view in views:
            place = _Location(ip_address(view.address), plain=not self._takes_part(view))
            if place.address.version != self._version:
                if not place.plain:
                    self._lose([view.name])
                    continue
                # Any MAC may be that of a plain member whose address the wire does not show.
                place = _Location(_NOWHERE[self._version], plain=True)
            if self._located.get(view.name) != place:
                self._located[view.name] = place
                moved.setdefault(place.plain, {})[view.name] = place.address
        for plain, places in moved.items():
            self._responder.locate(places, plain=plain)

    def _lose(self, names: Iterable[str]) -> None:
        """Plain members are gone. One of ours may still answer on the wire when its ring is cut."""
        lost = sorted(name for name in names if name in self._located and self._located[name].plain)
        for name in lost:
            del self._located[name]
        if lost:
            self._responder.lose(lost)

    def _set_unable(self, unable: dict[str, frozenset[Network]]) -> None:
        """These members, and no others, may not own addresses: their links may be dead."""
        before, self._unable = self._unable, unable
        if able := before.keys() - unable.keys():
            self._responder.set_able(able, able=True)
        alike: dict[frozenset[Network], list[str]] = {}
        for name, lost in unable.items():
            if before.get(name) != lost:
                alike.setdefault(lost, []).append(name)
        for lost, names in alike.items():
            self._responder.set_able(names, able=False, lost=sorted(lost, key=str))

    def doubt(self, view: MemberView) -> None:
        """The ring has not heard a member lately: ask it on the wire, if it is this one that the ring runs over."""
        if (address := ip_address(view.address)).version == self._version:
            self._responder.ask(view.name, address)

    def _is_other(self, view: MemberView) -> bool:
        """Whether a member may be heard on the wire: by NDP a speaker of the first release never is."""
        meta = Meta.decode(view.meta)
        silent = self._version == 6 and meta is not None and meta.lost is None
        return view.name != self._node and view.state.present and not silent

    @staticmethod
    def _takes_part(view: MemberView) -> bool:
        return Meta.decode(view.meta) is not None

    # What was decided

    def decided(
        self,
        decisions: Decisions,
        table: Collection[Address],
        owner: Callable[[Address], str | None],
    ) -> None:
        """`table` is what this node is to announce, `owner` who owns an address."""
        for change in decisions.owner_changes:
            ip = change.ip
            if ip in self._yielding and change.owner != self._node:
                self._let_go([ip], owner)
        turned = self._take_turns(decisions.offered)
        if decisions.table is None:
            self._own(turned & self._owned)
            return
        owned_before = {change.ip for change in decisions.owner_changes if change.owned_before}
        wanted = set(table)
        gained, lost = wanted - self._owned, self._owned - wanted
        self._owned = wanted
        for address in gained:
            self._yielding.pop(address, None)
        for address in lost:
            self._turns.pop(address, None)
        # A plain member may own any of them until it knows of us.
        known = gained if self._plain else gained & owned_before
        self._known = (self._known - lost) | known
        self._let_go(lost, owner)
        self._own(gained | (turned & wanted))

    def own_again(self) -> None:
        """The responder has lost its table: all of it is wanted anew, and what it was handing over, to go on with that."""
        answered = {ip for ip, view in self._views.items() if view.answering}
        self._yielding = {ip: heir for ip, heir in self._yielding.items() if ip in answered}
        self._views.clear()
        self._own(self._owned)
        if self._yielding:
            self._responder.own(_in_order(self._yielding), known=True)

    def _own(self, addresses: set[Address]) -> None:
        """Want addresses, those that go first before others, or tell another turn of them; a stranger's answer counts only
        for those that no other member can have owned before."""
        alike: dict[tuple[int, bool], list[Address]] = {}
        for address in _in_order(addresses):
            key = self._turns.get(address, LAST_TURN), address not in self._known
            alike.setdefault(key, []).append(address)
        for turn, fresh in sorted(alike):
            self._responder.own(alike[turn, fresh], known=not fresh, turn=turn)

    def _take_turns(self, offers: Iterable[Offer]) -> set[Address]:
        """The addresses that have another turn from now on."""
        turned: set[Address] = set()
        for offer in offers:
            ip = offer.ip
            turn = turn_of(offer.priority)
            if self._turns.get(ip, LAST_TURN) != turn:
                turned.add(ip)
                self._turns[ip] = turn
        return turned

    def leave(self) -> None:
        """Whoever asks may have everything."""
        self._responder.hand_over(_in_order(self._owned), None)

    def _let_go(self, addresses: Iterable[Address], owner: Callable[[Address], str | None]) -> None:
        """Hand over to those that take part, drop the rest."""
        to: dict[str, list[Address]] = {}
        dropped: list[Address] = []
        for address in _in_order(addresses):
            heir = owner(address)
            if heir is not None and heir in self._ours:
                to.setdefault(heir, []).append(address)
                self._yielding[address] = heir
            else:
                dropped.append(address)
                self._yielding.pop(address, None)
        for heir, given in to.items():
            self._responder.hand_over(given, heir)
        if dropped:
            self._responder.drop(dropped)

    # What the responder says

    def changed(self, event: ClaimChanged, now: float) -> Line | None:
        """A claim is in another state, or in the same one for another reason; the line to write, for those that a reader of
        logs wants to know."""
        holder = self.name_of(event.holder) if event.state is not State.ANNOUNCING else ""
        word, before = word_of(event.state), self._views.get(event.address)
        view = ClaimView(
            state=word,
            reason=word_of(event.reason),
            holder=holder,
            since=before.since if before is not None and before.state == word else now,
            answering=event.state in ANSWERING,
            mac=event.mac.hex(":"),
        )
        if event.address in self._owned and (
            event.state is State.ANNOUNCING or event.reason in _ANNOUNCED_BY_ANOTHER
        ):
            self._known.add(event.address)
        if event.state is State.IDLE:
            self._views.pop(event.address, None)
            self._yielding.pop(event.address, None)
        else:
            self._views[event.address] = view
        if event.state in (State.ANNOUNCING, State.HELD) and event.address in self._yielding:
            # Mostly this was said before; after an expired lease the responder did not hear it.
            self._responder.hand_over([event.address], self._yielding[event.address])
        if event.state is State.CONFLICTED:
            told = self._conflicts.get(event.address) != view.mac
            self._conflicts[event.address] = view.mac
        else:
            told = event.state in (State.HELD, State.HANDING_OVER)
            if told or event.state in (State.ANNOUNCING, State.IDLE):
                self._conflicts.pop(event.address, None)
        if event.state is not State.ANNOUNCING:
            self._contested.pop(event.address, None)
        if not told and event.reason not in (Reason.LINK_NOT_PROVEN, Reason.NOT_TAKEN):
            return None
        return Line(
            "info" if told and event.state is not State.CONFLICTED else "warning",
            "claimChanged",
            {"ip": str(event.address), "state": view.state, "reason": view.reason, "holder": holder or None},
        )

    def foreign(self, event: ForeignAnswer) -> Line:
        """Something that is no speaker of our ring answers for an address of ours or announces it, or does so no more."""
        mac, member = event.mac.hex(":"), self.name_of(event.member)
        wire = "ARP" if self._version == 4 else "NDP"
        if event.contest is Contest.OVER:
            self._contested.pop(event.address, None)
            said = f"{mac} says no more by {wire} that it has {event.address}"
            return Line("info", "foreignAnswerOver", {"ip": str(event.address), "mac": mac, "msg": said})
        if event.who in (Who.HOST, Who.OTHER_RING, Who.EVERYTHING) and event.address in self._owned:
            self._contested[event.address] = mac
        if event.who is not Who.PLAIN:
            self.foreign_answers += 1
        return Line(
            "info" if event.who is Who.PLAIN else "warning",
            "foreignAnswer",
            {
                "ip": str(event.address),
                "mac": mac,
                "member": member or None,
                "msg": f"{mac}, {_whose(event.who, member)}, says by {wire} that it has {event.address}"
                + _FOLLOWS.get(event.contest, ""),
            },
        )

    def repeats(self, event: ForeignAnswer) -> bool:
        """Whether the line for this was written already: a speaker with another ring secret is named once, not for each address."""
        if event.who is not Who.OTHER_RING or event.contest is Contest.GIVEN_UP:
            return False
        known = event.mac in self._named
        if len(self._named) < MAX_NAMED:
            self._named.add(event.mac)
        return known

    def view(self, address: Address) -> ClaimView | None:
        """Where the claim for an address stands here, None where this node has none."""
        view, mac = self._views.get(address), self._contested.get(address)
        return replace(view, mac=mac) if view is not None and mac is not None else view

    def in_conflict(self) -> list[Address]:
        """The addresses for which another machine answers now, whether or not this node announces them."""
        return _in_order(ip for ip in {*self._conflicts, *self._contested} if ip in self._owned)

    def silent(self, address: Address) -> bool:
        """Whether there is a claim for an address here that does not allow to answer for it."""
        view = self._views.get(address)
        return view is not None and not view.answering

    def by_state(self, addresses: int) -> Mapping[str, int]:
        """How many of all the addresses that are elected, `addresses`, have their claim here in which state; none is idle."""
        counted = Counter(view.state for view in self._views.values())
        # What is no longer elected may still have a claim, until the responder says that it has let go.
        counted[word_of(State.IDLE)] = max(0, addresses - len(self._views))
        return {state: counted[state] for state in STATES}
