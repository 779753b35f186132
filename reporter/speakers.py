"""Which speakers the reporter follows, and what a majority of them says. Sans-IO."""

from __future__ import annotations

import math
import zlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

import msgspec

FOLLOWED: Final = 5
"""How many speakers are followed. With fewer, one stalled speaker would hold a report back."""
POLL_TIMEOUT_S: Final = 7.0
"""For a request that waits for a change. It must exceed the speaker's wait of 5 s."""
ASK_TIMEOUT_S: Final = 2.0
"""For a request that is answered at once.
With a lower value, a busy speaker's answer is lost."""
RETRY_S: Final = 1.0
"""The pause after a request that waits for a change has failed.
With a higher value, a restarted speaker's news of a death may come later."""
GAP_S: Final = 0.05
"""The least time between two requests that wait for a change.
A higher value delays the news of a death that follows another change."""
OVERDUE_S: Final = 0.5
"""After this long without an answer, a speaker is asked again on another connection.
With a higher value, one dead connection holds a report back for longer."""


class Opinion(msgspec.Struct, frozen=True):
    """A speaker's `GET /members` (speaker/liveness.py)."""

    node: str
    boot: str
    alive: frozenset[str]
    dead: frozenset[str]
    gateway: bool
    revision: str
    resets: bool = False


class Ask(NamedTuple):
    """Request /members of a node's speaker. Unless `after` is None, it answers once it has another revision."""

    node: str
    address: str
    sent_at: float
    after: str | None = None


class Voter(NamedTuple):
    """A followed speaker that answers. After the death of a node in `needs`, its side has no majority."""

    node: str
    opinion: Opinion
    needs: frozenset[str]


@dataclass(slots=True)
class _Speaker:
    address: str
    rank: int
    opinion: Opinion | None = None
    """None after a failed request."""
    as_of: float = -math.inf
    """When the last request was sent that got an answer."""
    boot: str = ""
    resets: bool = False
    credible: bool = False
    """It does not miss half of the nodes or more. Of two nodes, the one that reaches its gateway is credible."""
    failed_at: float = -math.inf
    error: str = ""
    poll_at: float = -math.inf
    """When the next request that waits for a change is due; infinite while one is open."""
    ask_at: float = -math.inf


class Speakers:
    """The speakers of all nodes. Times are monotonic seconds."""

    def __init__(self, own_node: str) -> None:
        self.followed: list[str] = []
        self.any_answered = False
        self._own_node = own_node
        self._speakers: dict[str, _Speaker] = {}
        self._last_alive: frozenset[str] = frozenset()

    def __len__(self) -> int:
        return len(self._speakers)

    def __contains__(self, node: str) -> bool:
        return node in self._speakers

    def set_nodes(self, addresses: Mapping[str, str]) -> None:
        """These nodes have a speaker."""
        before, self._speakers = self._speakers, {}
        for name, address in addresses.items():
            rank = zlib.crc32(f"{self._own_node}/{name}".encode())
            speaker = self._speakers[name] = before.get(name) or _Speaker(address, rank)
            speaker.address = address
        self._judge(self._speakers.values())
        self.followed = [name for name in self.followed if name in addresses]

    @property
    def needed(self) -> int:
        """A majority of the speakers that judge one node. It does not shrink when some of them fail to answer."""
        return min(FOLLOWED, max(1, len(self) - 1)) // 2 + 1

    def follow(self, now: float) -> list[Ask]:
        """Replace the followed speakers that have failed or seem dead, and keep one request open at each."""
        accused = self.accused()

        def preference(name: str) -> tuple[bool, float, bool, int]:
            speaker = self._speakers[name]
            cut_off = speaker.opinion is not None and not speaker.credible
            return name in accused, speaker.failed_at, cut_off, speaker.rank

        before, self.followed = self.followed, sorted(self._speakers, key=preference)[:FOLLOWED]
        asks = []
        for name in self.followed:
            speaker = self._speakers[name]
            if name not in before:
                # What it said when it was last asked may be a minute old.
                speaker.opinion, speaker.credible = None, False
            if now >= speaker.poll_at:
                speaker.poll_at = math.inf
                asks.append(
                    Ask(name, speaker.address, now, speaker.opinion.revision if speaker.opinion else "")
                )
        return asks

    def next_poll(self) -> float:
        """When `follow` has a request to send."""
        return min((self._speakers[name].poll_at for name in self.followed), default=math.inf)

    def ask(self, nodes: Iterable[str], now: float) -> list[Ask]:
        """Requests for what these nodes' speakers know now, except where one is under way."""
        asks = []
        for name in nodes:
            if now >= (speaker := self._speakers[name]).ask_at:
                speaker.ask_at = now + OVERDUE_S
                asks.append(Ask(name, speaker.address, now))
        return asks

    def receive_opinion(self, ask: Ask, opinion: Opinion, now: float) -> Opinion | None:
        """A speaker has answered. Returns what it said before, or `opinion` if that is not used."""
        if opinion.node != ask.node:
            self.failed(ask, f"the speaker of {opinion.node[:253]!r} answers there", now)
            return opinion
        if (speaker := self._speakers.get(ask.node)) is None:
            return opinion
        if ask.after is None:
            speaker.ask_at = now
        else:
            speaker.poll_at = ask.sent_at + GAP_S
        if ask.sent_at < speaker.as_of:
            # It may be older than the last answer. If it is newer, the next request that waits returns at once.
            return opinion
        if opinion.alive == self._last_alive:
            # Speakers mostly agree. With a set for each, memory would grow with the square of the number of nodes.
            opinion = msgspec.structs.replace(opinion, alive=self._last_alive)
        self._last_alive = opinion.alive
        before, speaker.opinion, speaker.boot = speaker.opinion, opinion, opinion.boot
        speaker.as_of, speaker.failed_at, speaker.error = ask.sent_at, -math.inf, ""
        speaker.resets = opinion.resets
        self._judge([speaker])
        self.any_answered = True
        return before

    def failed(self, ask: Ask, error: str, now: float) -> None:
        """A request has got no valid answer."""
        if (speaker := self._speakers.get(ask.node)) is None:
            return
        if ask.after is not None:
            speaker.poll_at = now + RETRY_S
        if ask.sent_at >= speaker.as_of:
            speaker.opinion, speaker.credible, speaker.failed_at, speaker.error = None, False, now, error

    def accused(self) -> set[str]:
        """The nodes that any credible speaker calls dead."""
        return {
            dead
            for name, opinion in self._opinions(-math.inf).items()
            for dead in opinion.dead
            if dead in self._speakers and dead != name
        }

    def call_dead(self, node: str, since: float) -> bool:
        """Whether a majority has called the node dead, in answer to requests from `since` on."""
        votes = sum(node in each.dead for name, each in self._opinions(since).items() if name != node)
        return votes >= self.needed

    def call_alive(self, node: str, since: float) -> bool:
        """The opposite of `call_dead`. Neither holds while the speakers disagree."""
        votes = sum(node in each.alive for name, each in self._opinions(since).items() if name != node)
        return votes >= self.needed

    def boot(self, node: str, since: float = -math.inf) -> str | None:
        """The boot that a node's speaker has last named; None if it has answered no request from `since` on."""
        speaker = self._speakers[node]
        return speaker.boot if speaker.as_of >= since else None

    def silent(self) -> dict[str, str]:
        """The followed speakers that have no opinion, each with its last error."""
        followed = {name: self._speakers[name] for name in self.followed}
        return {
            name: each.error or "no answer yet" for name, each in followed.items() if each.opinion is None
        }

    def count_credible(self) -> int:
        """How many followed speakers are credible."""
        return len(self._opinions(-math.inf))

    def voters(self, unreachable: Collection[str]) -> list[Voter]:
        """What each followed speaker that answers could do for a further report. `unreachable` nodes count as lost."""
        found = []
        for name in self.followed:
            if (opinion := self._speakers[name].opinion) is not None:
                left = (opinion.alive & self._speakers.keys()).difference(unreachable)
                spare = len(left) - (len(self) // 2 + 1)
                # Of two nodes, the survivor needs only its gateway, which it does not probe beforehand.
                needs = self._speakers.keys() if spare < 0 else left if spare == 0 else ()
                found.append(Voter(name, opinion, frozenset(needs if len(self) != 2 else ())))
        return found

    def any_resets(self) -> bool:
        """Whether some speaker is set to reset connections, and so reads the ConfigMap of marked Pods."""
        return any(each.resets for each in self._speakers.values())

    def _opinions(self, since: float) -> dict[str, Opinion]:
        followed = ((name, self._speakers[name]) for name in self.followed)
        return {
            name: each.opinion
            for name, each in followed
            if each.opinion is not None and each.credible and each.as_of >= since
        }

    def _judge(self, speakers: Collection[_Speaker]) -> None:
        distinct = {each.opinion.alive for each in speakers if each.opinion is not None}
        majorities = {alive for alive in distinct if 2 * len(alive & self._speakers.keys()) > len(self)}
        for speaker in speakers:
            opinion = speaker.opinion
            speaker.credible = opinion is not None and (
                opinion.alive in majorities or (len(self) == 2 and opinion.gateway)
            )
