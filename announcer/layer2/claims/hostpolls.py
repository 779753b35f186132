"""Polls the foreign hosts that have addresses for which this node is elected, until they fall silent. Sans-IO."""

from collections import OrderedDict
from collections.abc import Callable, Mapping
from math import inf
from typing import Final

from announcer.layer2.claims.claim import Claim
from announcer.layer2.claims.notices import Notices
from announcer.layer2.claims.silence import can_hear
from announcer.layer2.segment.arplimit import Use
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire.signed import NONCE_BYTES

POLL_S: Final = 1.0
"""The interval between two polls for one address."""
SILENCE_S: Final = 10.0
"""How long after the first unanswered poll an address counts as given up.

It must exceed the 7 s that a failover of MetalLB can take. A higher value prolongs the outage when an address
moves here.
"""
LEAST_MISSES: Final = 3
"""The fewest unanswered polls after which an address counts as given up. It matters if polls are far apart."""
POLLS_PER_S: Final = 20
"""The most polls per second for all addresses together. More addresses take turns."""
_PROOF_S: Final = 1.5
"""How old a neighbour's reply may be before a poll probes the link too. The data path check is usually sooner."""
_ROUNDING_S: Final = 0.0005
"""The sum of ten intervals can fall short of SILENCE_S by a floating-point error."""
_LIMIT_PER_POLL: Final = 8
"""Under an ARP limit, one poll per second is sent for this many frames of the limit. A poll has up to two frames."""


class _Poll:
    """The polls for one address.

    `misses` counts those since the host's last frame, and `silent_since` is the first's time. It begins again
    while this node cannot hear.
    """

    __slots__ = ("due", "misses", "silent_since")

    def __init__(self, due: float) -> None:
        self.due = due
        self.misses = 0
        self.silent_since = inf


class HostPolls:
    """Polls for each address by unicast to the claim's `stranger`, and after a miss by broadcast too.

    Times are monotonic seconds, and addresses are packed.
    """

    def __init__(
        self,
        claims: Mapping[bytes, Claim],
        neighbours: Neighbours,
        notices: Notices,
        entropy: Callable[[int], bytes],
    ) -> None:
        self._claims = claims
        self._neighbours = neighbours
        self._notices = notices
        self._entropy = entropy
        self._polls: OrderedDict[bytes, _Poll] = OrderedDict()
        """The addresses in the order in which they are due."""
        self._allowed_at = -inf

    def __contains__(self, address: object) -> bool:
        return address in self._polls

    def addresses(self) -> list[bytes]:
        """The addresses that are polled for."""
        return list(self._polls)

    def restart(self, address: bytes, now: float) -> None:
        """Begin to poll for the address, or count its silence anew because the host has been heard."""
        poll = self._polls.setdefault(address, _Poll(now + POLL_S))
        poll.misses = 0
        poll.silent_since = inf

    def has_missed(self, address: bytes) -> bool:
        """Whether the last poll for the address is unanswered."""
        return self._polls[address].misses > 0

    def stop(self, address: bytes) -> None:
        """Stop polling for the address. Does nothing if it is not polled for."""
        self._polls.pop(address, None)

    def clear(self) -> None:
        """Stop polling for all addresses."""
        self._polls.clear()

    def next_deadline(self) -> float | None:
        """When `take_abandoned` has something to do."""
        first = next(iter(self._polls.values()), None)
        return None if first is None else max(first.due, self._allowed_at)

    def take_abandoned(self, now: float) -> list[bytes]:
        """Send the polls that are due, and return the addresses whose hosts have been silent for long enough."""
        abandoned = []
        while (due := self.next_deadline()) is not None and due <= now:
            address, poll = next(iter(self._polls.items()))
            if not self._can_hear(address, now):
                poll.silent_since = inf
            if poll.misses >= LEAST_MISSES and now - poll.silent_since >= SILENCE_S - _ROUNDING_S:
                self.stop(address)
                abandoned.append(address)
            else:
                self._send(address, poll, now)
        return abandoned

    def _send(self, address: bytes, poll: _Poll, now: float) -> None:
        """Poll for the address, or wait until the ARP limit has room. A poll that waits does not count as missed."""
        sender = self._neighbours.sender
        claim = self._claims[address]
        self._allowed_at = sender.limit.free_at(Use.ROUTINE, 2)
        if self._allowed_at > now:
            return
        claim.renew_nonce(self._entropy(NONCE_BYTES))
        for index in self._neighbours.selection.home(address):
            self._send_on(index, address, claim, poll.misses)
        self._test_links(address, claim.nonce, now)
        if not poll.misses or self._can_hear(address, now):
            poll.silent_since = min(poll.silent_since, now)
        poll.misses += 1
        poll.due = now + POLL_S
        self._polls.move_to_end(address)
        polls_per_s = min(POLLS_PER_S, sender.limit.frames_per_s / _LIMIT_PER_POLL or inf)
        self._allowed_at = now + 1 / polls_per_s

    def _send_on(self, interface: int, address: bytes, claim: Claim, misses: int) -> None:
        """Send the frames of one poll on an interface.

        A host that answers gets a unicast probe from 0.0.0.0, because only a reply to that proves a holder. A silent
        one may be testing its address after a restart, and would take that probe for a conflict.
        """
        sender = self._neighbours.sender
        if claim.stranger and misses:
            sender.ask(interface, address, claim.nonce, to=claim.stranger)
        elif claim.stranger:
            sender.probe(interface, address, claim.nonce, to=claim.stranger, anonymous=True)
        # A broadcast from 0.0.0.0 can harm the host, so a few lost frames must not cause one.
        enough_misses = LEAST_MISSES if sender.must_be_anonymous(interface, address) else 1
        if misses >= enough_misses or not claim.stranger:
            self._notices.broadcast(interface, address)

    def _can_hear(self, address: bytes, now: float) -> bool:
        neighbours = self._neighbours
        return can_hear(neighbours.members, neighbours.link_probes, neighbours.selection.home(address), now)

    def _test_links(self, address: bytes, nonce: bytes, now: float) -> None:
        """Probe the neighbours on the address's interfaces, unless one has replied within _PROOF_S."""
        link_probes = self._neighbours.link_probes
        for index in self._neighbours.selection.home(address):
            if link_probes.free_at() <= now:
                link_probes.probe_neighbours(index, nonce, now, since=now - _PROOF_S)
