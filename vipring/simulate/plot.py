"""Plots simulation runs as SVG: failure detection times, and the members' views of each other over time."""

from gossip.simulator.campaign import Campaign
from gossip.simulator.trial import Outcome
from vipring.simulate.svg import Line, Panel, picture, shares


def plot(campaign: Campaign) -> str:
    """Return an SVG with two panels for a series of simulation runs.

    The upper panel is the cumulative distribution of crash detection times. The lower one counts, over the first run,
    the pairs of members in which one considers the other suspect or dead.
    """
    outcomes = campaign.outcomes
    detection = {
        "first dead": shares([value for outcome in outcomes for value in outcome.first_dead_s]),
        "all know": shares([value for outcome in outcomes for value in outcome.all_know_s]),
    }
    views = _views(outcomes[0]) if outcomes else {}
    return picture(
        [
            Panel("Share of crashes known within", "seconds from the crash", detection),
            Panel(
                f"Views in the run of seed {outcomes[0].seed}" if outcomes else "Views",
                "seconds since the ring was formed",
                views,
                top=max((value for line in views.values() for _, value in line), default=1.0),
            ),
        ]
    )


def _views(outcome: Outcome) -> dict[str, Line]:
    """Return a time series for "suspect" and for "dead": the number of (observer, subject) pairs in that state."""
    held: dict[tuple[str, str], str] = {}
    lines: dict[str, list[tuple[float, float]]] = {"suspect": [(0.0, 0.0)], "dead": [(0.0, 0.0)]}
    for change in outcome.changes:
        pair = change.observer, change.subject
        before = held.get(pair, "alive")
        held[pair] = change.state
        for state, line in lines.items():
            step = (change.state == state) - (before == state)
            if step:
                line.append((change.at, line[-1][1] + step))
    return dict(lines)
