"""The table and the timelines that `python -m bench.switch` prints."""

from collections.abc import Mapping, Sequence

from bench.pages.marks import busy, short, table
from bench.switch.results import Leg, Trip

_HEAD = (
    "case",
    "direction",
    "duration",
    "fewest next hops",
    "without a route",
    "longest absence of a node",
    "failed requests",
    "broken connections",
    "commit",
)


def _shares(counts: Mapping[str, tuple[int, int]]) -> str:
    return "; ".join(f"{bad} of {total}" for bad, total in counts.values())


def _cells(leg: Leg) -> list[str]:
    return [
        f"{leg.seconds:.0f} s",
        "; ".join(map(str, leg.fewest_hops().values())),
        *(
            f"{max(gap.ended - gap.began for gap in gaps):.1f} s" if gaps else "never"
            for gaps in (leg.unrouted(), leg.absences())
        ),
        _shares(leg.requests),
        _shares(leg.connections),
    ]


def measured(trips: Sequence[Trip]) -> list[str]:
    """The table, and what was broken."""
    rows = [
        [trip.case, name, *_cells(leg), short(trip.commit)]
        for trip in trips
        for name, leg in trip.legs.items()
    ]
    broken = [
        f"* {trip.case} at {short(trip.commit)}, {text}." for trip in trips for text in trip.complaints()
    ]
    versions = "; ".join(dict.fromkeys(trip.versions for trip in trips))
    facts = f"{versions}. {busy([trip.load for trip in trips])}"
    return ["", *table(_HEAD, rows), "", facts, "", *(broken or ["Every promise was kept."])]


def details(trip: Trip) -> list[str]:
    """A trip's timeline, for the terminal."""
    lines = [f"  before: {trip.before}"]
    for name, leg in trip.legs.items():
        events = [
            *((command.began, command.ended, f"$ {command.line}") for command in leg.commands),
            *((gap.began, gap.ended, f"{gap.who} lacks routes") for gap in leg.absences()),
            *((gap.began, gap.ended, f"{gap.who} has no route") for gap in leg.unrouted()),
        ]
        lines += [
            f"  {name}:",
            *(f"  {began:7.1f} to {ended:5.1f} s  {what}" for began, ended, what in sorted(events)),
        ]
    return [*lines, *(f"  broken: {text}" for text in trip.complaints())]
