"""What the cases found, whether that keeps the promises, and the table. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from chaos.website.clients import Request

VIPRING: Final = "vipring"
KEEPALIVED: Final = "keepalived"
TIMEOUT_S: Final = 5.0
"""A request that has no answer after so long is lost."""


class Outage(msgspec.Struct, frozen=True):
    """What the client of one address saw. `works_after_s` is None if no request succeeded after the last lost one."""

    lost: int
    sent: int
    works_after_s: float | None

    def __str__(self) -> str:
        works = "no answer" if self.works_after_s is None else f"{self.works_after_s:.1f} s"
        return f"{works}, {self.lost} of {self.sent} lost"


class Result(msgspec.Struct):
    """One row of the table. `moves` counts the changes of owner of vipring's address."""

    event: str
    outages: dict[str, Outage]
    moves: int
    load: float
    note: str = ""
    complaints: list[str] = []

    def expect(self, holds: bool, complaint: str) -> None:
        """Record `complaint` unless the promise `holds`."""
        if not holds:
            self.complaints.append(complaint)

    def expect_no_later(self) -> None:
        """Requests to vipring's address must work no later than those to keepalived's."""
        own, other = (self.outages[name].works_after_s for name in (VIPRING, KEEPALIVED))
        self.expect(own is not None and (other is None or own <= other), "keepalived's address works sooner")


def is_lost(request: Request) -> bool:
    """Whether a request that began at least TIMEOUT_S ago has failed, or has taken longer than that."""
    return bool(request.outcome) or request.waited is None or request.waited > TIMEOUT_S


def outage(requests: Iterable[Request], client: str, since: float, until: float) -> Outage:
    """Judge the requests that began between two monotonic times.

    They work again with the first answer after the last loss.
    """
    own = [request for request in requests if request.client == client and since <= request.started < until]
    lost = [request.started for request in own if is_lost(request)]
    last_lost = max(lost, default=since)
    answers = [
        request.started + (request.waited or 0) - since
        for request in own
        if request.started >= last_lost and not is_lost(request)
    ]
    return Outage(len(lost), len(own), min(answers, default=None))


def table(results: Sequence[Result]) -> Iterator[str]:
    """The lines of a Markdown table, and then the broken promises."""
    yield "| Event | vipring | keepalived | Moves | Load | Note |"
    yield "|---|---|---|---|---|---|"
    for result in results:
        outages = (result.outages[VIPRING], result.outages[KEEPALIVED])
        cells = (result.event, *outages, result.moves, f"{result.load:.0f}", result.note)
        yield f"| {' | '.join(map(str, cells))} |"
    for result in results:
        yield from (f"BROKEN: {result.event}: {complaint}" for complaint in result.complaints)
