"""Counts the sites and Services (rows) that each node's death takes down, and ranks the suggested steps. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet

import msgspec
from msgspec.structs import replace

from vipring.forecast.outages import DOWN_S, LIMITS_S, RANK, Outage, Risk, Step
from vipring.forecast.paths import Key, Paths


class Count(msgspec.Struct, frozen=True):
    """The number of sites and Services that can be down for over 10 s, and of others whose outage is unknown."""

    down: int
    unknown: int


class Death(msgspec.Struct, frozen=True):
    """The counts for one node's death. `after_step` assumes vipring and the best step, or is None if no step helps."""

    node: str
    today: Count
    with_vipring: Count | None
    after_step: Count | None


def ranked_steps(today: Paths, vipring: Paths, nodes: AbstractSet[str]) -> dict[Step, Step]:
    """Map each suggested step to a copy with its `gain` for the deaths of `nodes`, the largest gain first.

    With equal gains, the step against the longest outage comes first, and then the one that concerns the most rows.
    """
    risks = (each for paths in {today, vipring} for row in paths.risks.values() for each in row)
    uses = Counter((each.step, RANK[each.outage]) for each in risks if each.step and each.nodes & nodes)
    found = {}
    for step in dict.fromkeys(
        step for step, _ in sorted(uses, key=lambda each: (-each[1], -uses[each], each[0].text))
    ):
        gain = _gain(vipring, step, nodes)
        worse = (gain if today is vipring else _gain(today, step, nodes)) < 0
        text = step.text
        if gain < 0:
            text += " Alone, it makes matters worse, because the deaths of more nodes then cause an outage."
        elif worse:
            text = f"After the switch, {text[0].lower()}{text[1:]} With MetalLB, it makes matters worse."
        elif step.id == "optIn" and today is not vipring:
            text = f"After the switch, {text[0].lower()}{text[1:]}"
        found[step] = replace(step, text=text, gain=gain, worse_today=worse)
    return dict(sorted(found.items(), key=lambda each: -each[1].gain))


def deaths(today: Paths, vipring: Paths, step: Step | None, nodes: AbstractSet[str]) -> list[Death]:
    """Count what the death of each of `nodes` takes down, with the most harmful death first."""
    now = _counts(today.risks, nodes)
    later = {} if vipring is today else _counts(vipring.risks, nodes)
    after = _counts(vipring.risks | vipring.after(step), nodes) if step else {}
    ordered = sorted(nodes, key=lambda node: (-now[node].down, len(node), node))
    return [Death(node, now[node], later.get(node), after.get(node)) for node in ordered]


def _down(risks: Iterable[Risk]) -> set[str]:
    return set[str]().union(*(each.nodes for each in risks if LIMITS_S[each.known] > DOWN_S))


def _gain(paths: Paths, step: Step, nodes: AbstractSet[str]) -> int:
    changed = paths.after(step)
    return sum(len(_down(paths.risks[row]) & nodes) - len(_down(changed[row]) & nodes) for row in changed)


def _counts(rows: Mapping[Key, Sequence[Risk]], nodes: AbstractSet[str]) -> dict[str, Count]:
    down, unknown = Counter[str](), Counter[str]()
    for risks in rows.values():
        down.update(known := _down(risks))
        unknown.update(
            set[str]().union(*(each.nodes for each in risks if each.outage is Outage.UNKNOWN)) - known
        )
    return {node: Count(down[node], unknown[node]) for node in nodes}
