"""Counts the sites and Services (rows) that each node's death takes down, and ranks the suggested steps. Pure."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet

import msgspec
from msgspec.structs import replace

from vipring.forecast.outages import RANK, Outage, Risk, Step
from vipring.forecast.paths import Key, Paths


class Count(msgspec.Struct, frozen=True):
    """What one node's death takes down."""

    down: int
    """The number of sites and Services that can be down for over 10 s."""
    unknown: int
    """The number of others, whose outage is unknown."""


class Death(msgspec.Struct, frozen=True):
    """The counts for one node's death."""

    node: str
    """The node that dies."""
    today: Count
    """The counts with the load balancer that runs now."""
    with_vipring: Count | None
    """The counts after a move to vipring. It is null unless MetalLB runs."""
    after_step: Count | None
    """The counts with vipring and the best step, or null if no step helps."""


class Cause(msgspec.Struct, frozen=True):
    """The rows that one node's death takes down for one reason."""

    node: str
    """That node."""
    cause: str
    """The code of the [cause](#the-causes)."""
    through: str
    """As in `rows[].today`."""
    volume: bool
    """As in `rows[].today`."""
    rows: list[str]
    """The names of the rows."""


def ranked_steps(today: Paths, vipring: Paths, nodes: AbstractSet[str]) -> dict[Step, Step]:
    """Map each suggested step to a copy with its `gain` for the deaths of `nodes`, the largest gain first.

    With equal gains, the step against the longest outage comes first, and then the one that concerns the most rows.
    Policy Local has a price, so its step is dropped unless it gains more than any other for the same workload.
    """
    risks = (risk for paths in {today, vipring} for row in paths.risks.values() for risk in row)
    uses = Counter((step, RANK[risk.outage]) for risk in risks if risk.nodes & nodes for step in risk.steps)
    ordered = dict.fromkeys(
        step for step, _ in sorted(uses, key=lambda use: (-use[1], -uses[use], use[0].text))
    )
    gains = {step: _gain(vipring, step, nodes) for step in ordered}
    found = {}
    for step, gain in gains.items():
        if step.service and gain <= _gain_without_local(step.workload, gains):
            continue
        worse = (gain if today is vipring else _gain(today, step, nodes)) < 0
        text = step.text
        if gain < 0:
            text += " Alone, it makes matters worse, because the deaths of more nodes then cause an outage."
        elif worse:
            text = (
                f"Once vipring has replaced MetalLB, {text[0].lower()}{text[1:]} "
                "With MetalLB, it makes matters worse."
            )
        elif step.id == "optIn" and today is not vipring:
            text = f"Once vipring has replaced MetalLB, {text[0].lower()}{text[1:]}"
        found[step] = replace(step, text=text, gain=gain, worse_today=worse)
    return dict(sorted(found.items(), key=lambda item: -item[1].gain))


def deaths(today: Paths, vipring: Paths, step: Step | None, nodes: AbstractSet[str]) -> list[Death]:
    """Count what the death of each of `nodes` takes down, with the most harmful death first."""
    now = _counts(today.risks, nodes)
    later = {} if vipring is today else _counts(vipring.risks, nodes)
    after = _counts(vipring.risks | vipring.after(step), nodes) if step else {}
    ordered = sorted(nodes, key=lambda node: (-now[node].down, len(node), node))
    return [Death(node, now[node], later.get(node), after.get(node)) for node in ordered]


def causes(paths: Paths, node: str) -> list[Cause]:
    """Explain the count of a node's death, with the largest cause first.

    A row with several causes is listed only under the one that concerns the most rows, so that the sizes add up.
    """
    groups: dict[tuple[str, str, bool], set[Key]] = {}
    risks = [
        (row, risk) for row, own in paths.risks.items() for risk in own if risk.is_down and node in risk.nodes
    ]
    # Of two causes of one size, `max` takes the first. That is the one with the longer outage.
    for row, risk in sorted(risks, key=lambda pair: -RANK[pair[1].known]):
        groups.setdefault((risk.cause, risk.through, risk.volume), set()).add(row)
    found = []
    while groups:
        largest, rows = max(groups.items(), key=lambda group: len(group[1]))
        found.append(Cause(node, *largest, sorted(name for _, name in rows)))
        groups = {key: rest for key, others in groups.items() if (rest := others - rows)}
    return found


def unknown_rows(paths: Paths) -> dict[str, dict[Key, str]]:
    """Return, for each node, the rows that its `Count` has as unknown, each with the reason."""
    found: dict[str, dict[Key, str]] = {}
    for row, risks in paths.risks.items():
        for node, because in _unknown(risks).items():
            found.setdefault(node, {})[row] = because
    return found


def _down(risks: Iterable[Risk]) -> set[str]:
    return set[str]().union(*(risk.nodes for risk in risks if risk.is_down))


def _unknown(risks: Sequence[Risk]) -> dict[str, str]:
    """Map the nodes whose death may or may not take a row down to the first reason for that doubt."""
    doubts = [risk for risk in reversed(risks) if risk.outage is Outage.UNKNOWN]
    down = _down(risks) if doubts else set()
    return {node: risk.because for risk in doubts for node in risk.nodes - down}


def _gain_without_local(workload: str, gains: Mapping[Step, int]) -> int:
    others = (
        gain for step, gain in gains.items() if workload and step.workload == workload and not step.service
    )
    return max([0, *others])


def _gain(paths: Paths, step: Step, nodes: AbstractSet[str]) -> int:
    changed = paths.after(step)
    return sum(len(_down(paths.risks[row]) & nodes) - len(_down(changed[row]) & nodes) for row in changed)


def _counts(rows: Mapping[Key, Sequence[Risk]], nodes: AbstractSet[str]) -> dict[str, Count]:
    down = Counter[str]()
    unknown = Counter[str]()
    for risks in rows.values():
        down.update(_down(risks))
        unknown.update(_unknown(risks).keys())
    return {node: Count(down[node], unknown[node]) for node in nodes}
