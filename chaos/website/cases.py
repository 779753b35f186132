"""The cases, with what each promises, and which of them share a lab."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from chaos.website import acts
from chaos.website.results import Count, Result, Time
from chaos.website.site import OWNER, Layout, Site

Act = Callable[[Site], Awaitable[Result]]

REUSED_PORTS: Final = 100


@dataclass(frozen=True)
class Case:
    """The median of `runs` runs must keep the limits `at_most` and `at_least`, in seconds. No run may have a count of `never`."""

    name: str
    summary: str
    act: Act
    runs: int = 1
    at_most: Mapping[Time, float] = field(default_factory=dict)
    at_least: Mapping[Time, float] = field(default_factory=dict)
    never: tuple[Count, ...] = ()


def failing_for(traefik_s: float, cluster_ip_s: float) -> dict[Time, float]:
    """Limits for the three kinds of requests."""
    return {Time.TRAEFIK: traefik_s, Time.CLUSTER_IP: cluster_ip_s, Time.AFFINITY: cluster_ip_s}


def _death(name: str, summary: str, limits: Mapping[Time, float], act: Act, runs: int = 3) -> Case:
    return Case(name, summary, act, runs, limits, never=(Count.UNMARKED, Count.WRONGED, Count.CUT_SHORT))


def _cut(name: str, summary: str, act: Act, *, must_mark: bool, runs: int = 3) -> Case:
    never = (Count.WRONGED, Count.RESTARTED, Count.CUT_SHORT, *[Count.UNMARKED] * must_mark)
    return Case(name, summary, act, runs, {Time.READY: 2.0}, never=never)


def _harmless(name: str, summary: str, node: str, fault: Callable[[Site, str], Awaitable[None]]) -> Case:
    return Case(name, summary, partial(acts.harmless, node=node, fault=fault), never=(Count.WRONGED,))


def _rollout(name: str, summary: str) -> Case:
    return Case(name, summary, acts.roll_reporters, never=(Count.CROWDED,))


_OWNER_DIES: Final = partial(acts.power_cut, node=OWNER)
_PLAIN: Final = failing_for(1.5, 2.5)
_NOT_ON_OWNER: Final = Layout(reporters=("n2", "n3"))
_ON_OWNER: Final = Layout(reporters=(OWNER, "n2"))
_CONTROL_PLANE: Final = replace(_ON_OWNER, control_plane=True)

Series = tuple[Layout, tuple[Case, ...]]
"""Cases that are played in one lab. A power cut is always the last."""

_SERIES: Final[tuple[Series, ...]] = (
    (_NOT_ON_OWNER, (_death("owner-dies", "the owner loses power", _PLAIN, _OWNER_DIES),)),
    (
        Layout(reporters=(OWNER, "n3")),
        (_death("other-dies", "another node loses power", _PLAIN, partial(acts.power_cut, node="n2")),),
    ),
    (
        _CONTROL_PLANE,
        (
            _death(
                "leader-dies",
                "the owner loses power with a reporter, the controller manager's leader, and the other reporter's API server",
                failing_for(4.0, 4.0),
                # Until the standby has taken over.
                partial(_OWNER_DIES, watch_s=30),
            ),
        ),
    ),
    (
        replace(_CONTROL_PLANE, traefik_watches_owner=True),
        (Case("traefik-watch", "the same, and Traefik's watches went to that API server too", _OWNER_DIES),),
    ),
    (
        _CONTROL_PLANE,
        (
            Case(
                "port-reuse",
                f"the same as `leader-dies`, and each client reuses {REUSED_PORTS} source ports",
                partial(_OWNER_DIES, ports=REUSED_PORTS),
            ),
        ),
    ),
    (
        _NOT_ON_OWNER,
        (
            _death(
                "full-node",
                "the owner loses power with 110 Pods, each behind a Service",
                # The website's own Pod may be among the first.
                failing_for(6.0, 6.0) | {Time.LAST_SLICE: 6.0},
                partial(_OWNER_DIES, full=True),
            ),
        ),
    ),
    (
        replace(_ON_OWNER, nodes=2, traefik_deployment=True),
        (
            _rollout("rollout-two-nodes", "the reporters are replaced on two nodes"),
            # Until Kubernetes has noticed the death too.
            _death(
                "two-nodes",
                "the owner of two nodes loses power, and Traefik is a Deployment",
                _PLAIN,
                partial(_OWNER_DIES, watch_s=65),
                1,
            ),
        ),
    ),
    (
        replace(_ON_OWNER, nodes=2),
        (Case("two-nodes-daemonset", "the same, and Traefik is a DaemonSet without the label", _OWNER_DIES),),
    ),
    (
        Layout(),
        (
            Case(
                "no-reporter",
                "the owner loses power, with the reporter off",
                _OWNER_DIES,
                at_least=failing_for(25.0, 25.0),
                never=(Count.MARKED, Count.CUT_SHORT),
            ),
        ),
    ),
    (
        _ON_OWNER,
        (
            _cut(
                "cut-1",
                "a node is cut off for 1 s",
                partial(acts.link_cut, node="n2", seconds=1),
                must_mark=False,
            ),
            _cut("cut-3", "for 3 s", partial(acts.link_cut, node=OWNER, seconds=3), must_mark=True),
            # A kubelet compares its Pods' status with the API server's every 10 s.
            _cut(
                "cut-10",
                "for 10 s",
                partial(acts.link_cut, node="n2", seconds=10, watch_s=12),
                must_mark=True,
            ),
            _cut(
                "cut-data",
                "for 15 s, while its kubelet and its reporter still reach the API server",
                partial(acts.link_cut, node=OWNER, seconds=15, networks=["data"]),
                must_mark=True,
                runs=1,
            ),
            _harmless("hung-speaker", "a speaker hangs", "n3", acts.hang_speaker),
            _harmless("ring-cut", "the ring's port is blocked on a node", "n2", acts.cut_ring),
            _harmless(
                "rolling-update", "all speakers and the application's Pods are replaced", OWNER, acts.update
            ),
            _harmless("drain", "a node with a reporter is drained", "n2", acts.drain),
            _harmless(
                "killed-speaker", "a speaker is killed, and so is its successor", OWNER, acts.kill_speaker
            ),
        ),
    ),
    (
        Layout(nodes=1, reporters=(OWNER,)),
        (_rollout("rollout-one-node", "the reporters are replaced on one node"),),
    ),
)
CASES: Final = {case.name: case for _, cases in _SERIES for case in cases}


def labs_for(names: Collection[str], runs: int | None = None) -> list[Series]:
    """The labs that play each of these cases `runs` times, or as often as it asks. All first runs come first."""
    wanted = {name: runs or CASES[name].runs for name in names}
    return [
        (layout, due)
        for run in range(max(wanted.values()))
        for layout, cases in _SERIES
        if (due := tuple(case for case in cases if wanted.get(case.name, 0) > run))
    ]
