"""Whether a node is dead, or has returned, by the speakers' word and the reporter's own probes. Sans-IO.

A node is dead while all of this holds:

* A majority of the followed speakers calls it dead.
* Neither the node nor its Pods answer, although both have done so before.
* More than half of all nodes have answered since it fell silent. The ring's verdicts come one by one, so the smaller side
  of a partition cannot tell from them alone that it is the smaller one.
"""

from __future__ import annotations

import math
import random
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final, NamedTuple, TypeAlias

from reporter.probes import NO_PORT, Answer, Probe, Probes
from reporter.speakers import Ask, Opinion, Speakers
from reporter.view import ClusterView

FAST_S: Final = 0.1
"""The interval between rounds of probes and requests when a node has just fallen silent. A verdict takes three rounds."""
SLOW_S: Final = 0.5
"""The interval for a suspect that answers, or has been silent for longer than PROMPT_S.
It must stay below FRESH_S, or no verdict would last. A lower value costs probes for as long as a node is down."""
PATIENT_S: Final = 2.0
"""The longest interval for a suspect that keeps answering, and the longest silence that a slow one is allowed.
With a higher value, the death of such a node is reported later."""
PROMPT_S: Final = 1.5
"""If the evidence takes longer than this after the silence began, the reporter may have been cut off itself.
With a lower value, more deaths wait for SETTLE_S."""
SETTLE_S: Final = 2.0
"""The evidence must then hold for this long. After a cut, the kernel needs up to 1 s to resolve each neighbour again."""
FRESH_S: Final = 1.5
"""How long a speaker's answer counts. It must exceed SLOW_S, or no verdict would last."""
HEARD_S: Final = 5.0
"""How long a node's answer counts towards the majority of all nodes. They are all probed about this often.
A lower value costs more probes. With a higher one, a reporter that is cut off keeps its majority for longer."""


@dataclass(frozen=True, slots=True)
class Reconnect:
    """Replace the connections to the API server, which may have led to the silent node."""


Request: TypeAlias = Probe | Ask | Reconnect


class Verdicts(NamedTuple):
    """`returned` has the boot of each node that answers again. `doubted` are the nodes that some speaker calls dead.

    `too_new` has each returned node and namespace with a mark that is newer than the evidence of the return.
    """

    dead: frozenset[str]
    returned: dict[str, str]
    doubted: frozenset[str]
    too_new: frozenset[tuple[str, str]] = frozenset()


@dataclass(slots=True)
class _Suspect:
    return_after: float
    """Only evidence from this time on shows a return: it was last dead then, or became a suspect."""
    marked_at: dict[str, float] = field(default_factory=dict)
    """The same for one namespace, which got its last mark then."""
    round_at: float = -math.inf
    next_round: float = -math.inf
    silent_since: float | None = None
    """When the first probe was sent that is still unanswered."""
    patience_s: float = 0.0
    """Twice the longest silence that an answer has ended. A shorter one proves nothing."""
    interval_s: float = SLOW_S
    """Between rounds while it answers."""
    supported_since: float | None = None
    """Since when all conditions of a death hold."""
    confirming_since: float | None = None
    """When a later round was sent, in which the node has had its turn to answer over a network that works."""

    def may_confirm(self, now: float) -> bool:
        """Whether a round that is sent now comes late enough for that."""
        if self.silent_since is None or self.supported_since is None or self.confirming_since is not None:
            return False
        prompt = self.supported_since - self.silent_since < PROMPT_S + self.patience_s
        settled = now - self.supported_since >= (0.0 if prompt else SETTLE_S)
        return settled and now - self.silent_since >= max(1.5 * FAST_S, self.patience_s)


class Detector:
    """Times are monotonic seconds. The caller drains `requests`."""

    def __init__(self, view: ClusterView, *, own_node: str, port: int, rng: random.Random) -> None:
        self.speakers: Final = Speakers(own_node)
        self.probes: Final = Probes(view, port, rng)
        self.requests: list[Request] = []
        self._view = view
        self._own_node = own_node
        self._addresses: dict[str, str] = {}
        self._suspects: dict[str, _Suspect] = {}
        self._reconnected = -math.inf
        self._called = -math.inf

    @property
    def busy(self) -> bool:
        """Whether any node is suspected."""
        return bool(self._suspects)

    def receive_opinion(self, ask: Ask, opinion: Opinion, now: float) -> None:
        """A speaker has answered."""
        before = self.speakers.receive_opinion(ask, opinion, now)
        if before is None or ask.node not in self.speakers.followed:
            return
        for node in opinion.alive - before.alive:
            self.probes.recheck(node)
        for node in (opinion.alive ^ before.alive) & self._suspects.keys():
            suspect = self._suspects[node]
            suspect.next_round = min(suspect.next_round, suspect.round_at + FAST_S)

    def receive_answer(self, probe: Probe, now: float, answer: Answer) -> None:
        """A probe was answered."""
        self.probes.receive_answer(probe, now, answer)
        suspect = self._suspects.get(probe.node)
        if suspect is None or suspect.silent_since is None or probe.port == NO_PORT:
            return
        silence_s = now - suspect.silent_since
        if silence_s > max(FAST_S, suspect.patience_s):
            # It may have returned, so ask the speakers at once.
            suspect.next_round, suspect.interval_s = now, SLOW_S
        else:
            suspect.next_round = suspect.round_at + suspect.interval_s
            suspect.interval_s = min(PATIENT_S, suspect.interval_s * 1.2)
        suspect.patience_s = min(PATIENT_S, max(suspect.patience_s, 2 * silence_s))
        suspect.silent_since = suspect.supported_since = None

    def mark_seen(self, node: str, namespace: str, now: float) -> None:
        """A Pod has got a mark, perhaps from a replica that knows more than this one."""
        if (suspect := self._suspects.get(node)) is not None:
            suspect.marked_at[namespace], suspect.interval_s = now, SLOW_S

    def next_deadline(self) -> float:
        """When `step` has a request to send, apart from routine probes."""
        return min([self.speakers.next_poll(), *(each.next_round for each in self._suspects.values())])

    def step(self, reported: Collection[str], now: float) -> Verdicts:
        """Send what is due, and judge the suspects. The `reported` nodes are watched for their return."""
        if (addresses := self._view.speakers()) != self._addresses:
            self._addresses = addresses
            self.speakers.set_nodes(addresses)
            self.probes.set_nodes(addresses)
        self.requests += self.speakers.follow(now)
        doubted = frozenset(self.speakers.accused())
        down = {node for node in addresses if self._view.ready_since(node) is None}
        self._suspects = {
            node: self._suspects.get(node)
            or _Suspect(now, patience_s=min(PATIENT_S, 2 * self.probes.round_trip_s(node)))
            for node in sorted({*doubted, *reported})
            if node in addresses and node not in down
        }
        routine = self.probes.routine({*down, *self._suspects}, now)
        self.requests += [*routine, *self.speakers.ask((each.node for each in routine if not each.pod), now)]
        self.requests += self.probes.control(self._own_node, now)
        dead = frozenset(
            node for node, suspect in self._suspects.items() if self._is_dead(node, suspect, now)
        )
        returned = {
            node: boot
            for node in reported
            if node in self._suspects and node not in dead and (boot := self._boot(node, now)) is not None
        }
        too_new = frozenset(
            (node, namespace)
            for node in returned
            for namespace, at in self._suspects[node].marked_at.items()
            if self._boot(node, now, at) is None
        )
        for node, suspect in self._suspects.items():
            if now >= suspect.next_round:
                self._round(node, suspect, now, reported=node in reported)
        return Verdicts(dead, returned, doubted, too_new)

    def unreachable(self) -> tuple[list[str], list[str]]:
        """As `Probes.unreachable`, without the nodes that Kubernetes calls not ready."""
        nodes, pods = (
            sorted(node for node in found if self._view.ready_since(node) is not None)
            for found in self.probes.unreachable(self._suspects)
        )
        return nodes, pods

    def reportable(self) -> list[str]:
        """The nodes whose death this replica should report. It dies with its own, and the others are not ready already."""
        others = (node for node in self._addresses if node != self._own_node)
        return sorted(node for node in others if self._view.ready_since(node) is not None)

    def _round(self, node: str, suspect: _Suspect, now: float, *, reported: bool) -> None:
        silent_since, first = suspect.silent_since, suspect.round_at == -math.inf
        suspect.silent_since = began = now if silent_since is None else silent_since
        suspect.round_at, suspect.next_round = now, now + (FAST_S if now - began < PROMPT_S else SLOW_S)
        if suspect.may_confirm(now):
            suspect.confirming_since = now
        self.requests += self.probes.of_suspect(node)
        asked = [name for name in self.speakers.followed if name != node]
        if reported and self.probes.heard(node) >= max(suspect.return_after, now - FRESH_S):
            asked.append(node)
            self._call_all(max([suspect.return_after, *suspect.marked_at.values()]), now)
        overdue = silent_since is not None and now - began >= suspect.patience_s
        if overdue:
            self._call_all(began, now)
        if (first or overdue) and self._reconnected < began:
            self._reconnected = now
            self.requests.append(Reconnect())
        self.requests += self.speakers.ask(asked, now)

    def _call_all(self, since: float, now: float) -> None:
        """Probe all nodes, unless a majority has answered `since` and recently."""
        since = max(since, now - HEARD_S + 2 * SLOW_S)
        if not self._hears_majority(since) and (self._called < since or now - self._called >= SLOW_S):
            self._called = now
            self.requests += self.probes.of_unheard(since, but=self._suspects)

    def _hears_majority(self, since: float) -> bool:
        """Of two nodes one is enough, because its speaker is credible only while it reaches the gateway."""
        heard, nodes = self.probes.count_heard(since), len(self._addresses)
        return 2 * heard > nodes or (heard, nodes) == (1, 2)

    def _is_dead(self, node: str, suspect: _Suspect, now: float) -> bool:
        silent_since = suspect.silent_since
        if (
            silent_since is None
            or not self.probes.has_answered(node)
            or not self.speakers.call_dead(node, max(silent_since, now - FRESH_S))
            or not self._hears_majority(max(silent_since, now - HEARD_S))
        ):
            suspect.supported_since = None
            return False
        if suspect.supported_since is None:
            suspect.supported_since = now
            suspect.confirming_since = None
        if suspect.confirming_since is None or not self.speakers.call_dead(node, suspect.confirming_since):
            return False
        suspect.return_after = now
        return True

    def _boot(self, node: str, now: float, after: float = -math.inf) -> str | None:
        """The boot from which a node answers, if it has returned by evidence from `after` on."""
        after = max(after, self._suspects[node].return_after)
        since = max(after, now - FRESH_S)
        agreed = (
            self.probes.heard(node) >= since
            and self.speakers.call_alive(node, since)
            and self._hears_majority(max(after, now - HEARD_S))
        )
        return self.speakers.boot(node, since) if agreed else None
