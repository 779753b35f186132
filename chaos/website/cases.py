"""The cases, with what each promises, and which of them share a lab."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from chaos.family import Family
from chaos.website import acts, deaths, sticky
from chaos.website.objects import GUIDE_FLAGS
from chaos.website.results import Count, Result, Time
from chaos.website.site import OWNER, Layout, Site

Act = Callable[[Site], Awaitable[Result]]

_IN_NO_CUT: Final = (Count.WRONGED, Count.CUT_SHORT, Count.RESET_OTHERS, Count.OWN_RESETS)


@dataclass(frozen=True)
class Case:
    """The median of `runs` runs must keep the limits `at_most` and `at_least`, in seconds.

    No run may have a count of `never`.
    """

    name: str
    summary: str
    act: Act
    runs: int = 1
    at_most: Mapping[Time, float] = field(default_factory=dict)
    at_least: Mapping[Time, float] = field(default_factory=dict)
    never: tuple[Count, ...] = ()


Series = tuple[Layout, tuple[Case, ...]]
"""Cases that are played in one lab. Only in an ordinary cluster may a case follow a power cut."""


def failing_for(traefik_s: float, cluster_ip_s: float) -> dict[Time, float]:
    """Limits for the three kinds of requests."""
    return {Time.TRAEFIK: traefik_s, Time.CLUSTER_IP: cluster_ip_s, Time.AFFINITY: cluster_ip_s}


def _death(name: str, summary: str, limits: Mapping[Time, float], act: Act, runs: int = 3) -> Case:
    return Case(name, summary, act, runs, limits, never=(Count.UNMARKED, Count.WRONGED, Count.CUT_SHORT))


def _judged(name: str, summary: str, limits: Mapping[Time, float], act: Act, runs: int = 3) -> Case:
    """A death in the ordinary cluster."""
    case = _death(name, summary, {**limits, **_OPEN_CONNECTIONS, Time.LONGEST_WAIT: 10.0}, act, runs)
    return replace(case, never=(*case.never, Count.UNRECORDED, Count.UNMARKED_EARLY, Count.HUNG))


def _cut(name: str, summary: str, act: Act, *never: Count, runs: int = 3) -> Case:
    return Case(name, summary, act, runs, {Time.READY: 2.0}, never=(*_IN_NO_CUT, Count.RESTARTED, *never))


def _harmless(name: str, summary: str, node: str, fault: Callable[[Site, str], Awaitable[None]]) -> Case:
    never = (Count.WRONGED, Count.RESET_PODS, Count.RESET_API, Count.RESET_OTHERS, Count.COUNTED)
    return Case(name, summary, partial(acts.harmless, node=node, fault=fault), never=never)


def _variant(name: str, summary: str, layout: Layout, *, judged: bool = False) -> Series:
    """The worst death, once."""
    if judged:
        return layout, (_judged(name, summary, {}, deaths.worst_death, 1),)
    return layout, (Case(name, summary, deaths.worst_death),)


def _rollout(name: str, summary: str) -> Case:
    return Case(name, summary, acts.roll_reporters, never=(Count.CROWDED,))


_OWNER_DIES: Final = partial(acts.power_cut, node=OWNER)
_PLAIN: Final = failing_for(1.5, 2.5)
_NOT_ON_OWNER: Final = Layout(reporters=("n2", "n3"))
_ON_OWNER: Final = Layout(reporters=(OWNER, "n2"))
_ORDINARY: Final = replace(_ON_OWNER, ordinary=True)
_HANGS: Final = (Time.TWO_TIERS, Time.GRPC, Time.POOLED, Time.WEBSOCKET, Time.SILENT)
_OPEN_CONNECTIONS: Final = {**dict.fromkeys(_HANGS, 7.0), Time.REUSED_PORTS: 1.0}

_SERIES: Final[tuple[Series, ...]] = (
    (
        _ORDINARY,
        (
            _judged(
                "worst-death",
                "the owner loses power with etcd's leader and the API server of both other Traefiks",
                {Time.SITES: 4.5},
                deaths.worst_death,
            ),
            Case("random-death", "a random node loses power, and nothing is steered", deaths.random_death, 6),
            _judged(
                "short-throttle",
                "`worst-death` with Traefik's throttle at 100 ms and a default certificate",
                {Time.SITES: 2.5},
                partial(deaths.worst_death, traefik_flags=GUIDE_FLAGS),
            ),
            # The deaths come first, because a wrong verdict delays the next resets.
            Case(
                "cut-20",
                "a node of the ordinary cluster is cut off for 20 s",
                partial(acts.link_cut, node="n2", seconds=20),
                never=(*_IN_NO_CUT, Count.UNMARKED, Count.LEFT_OPEN),
            ),
            Case(
                "cut-6",
                "for 6 s, so it returns while SYNs to its Pods are refused",
                partial(acts.return_after_refusals, node="n2", seconds=6),
                3,
                {Time.SERVED: 1.0},
                never=_IN_NO_CUT,
            ),
            _harmless("hung-speaker", "a speaker hangs", "n3", acts.hang_speaker),
            _harmless(
                "rolling-update", "all speakers and the application's Pods are replaced", OWNER, acts.update
            ),
            _harmless("ring-cut", "the ring's port is blocked on a node", "n2", acts.cut_ring),
            _harmless("drain", "a node with a reporter is drained", "n2", acts.drain),
            _harmless(
                "killed-speaker", "a speaker is killed, and so is its successor", OWNER, acts.kill_speaker
            ),
        ),
    ),
    (
        replace(_ORDINARY, grace_s=30),
        (
            Case(
                "long-grace-pause",
                "with a grace period of 30 s, the owner pauses for 20 s",
                partial(deaths.pause, seconds=20),
                never=(Count.BROKEN, Count.UNMARKED, Count.WRONGED),
            ),
            _death(
                "long-grace-death",
                "`worst-death` with a grace period of 30 s",
                dict.fromkeys((*_HANGS, Time.OWNERS_BUSY, Time.OWNERS_IDLE), 33.0),
                deaths.death_with_clients,
                1,
            ),
        ),
    ),
    (
        replace(_ORDINARY, reporters=("n2", "n3")),
        (
            Case(
                "sticky-death",
                "a node with sticky sessions loses power, with etcd's leader and Traefik's API server",
                sticky.death,
                3,
                {Time.COOKIE_SESSIONS: 10.0, Time.AFFINITY_SESSIONS: 10.0},
            ),
            *(
                Case(
                    f"sticky-pause-{seconds}",
                    f"it pauses for {seconds} s",
                    partial(sticky.pause, seconds=seconds),
                    never=(Count.MOVED, Count.ERRORS, Count.UNMARKED),
                )
                for seconds in (2, 4)
            ),
        ),
    ),
    _variant("ipv6", "`worst-death` with IPv6", replace(_ORDINARY, family=Family.IPV6), judged=True),
    _variant(
        "iptables", "with kube-proxy in iptables mode", replace(_ORDINARY, proxy_mode="iptables"), judged=True
    ),
    _variant("k3s-timers", "with k3s's election timeout of 5 s", replace(_ORDINARY, etcd_election_s=5.0)),
    _variant("keepalived", "with kube-proxy behind keepalived's address", replace(_ORDINARY, api_vip=True)),
    _variant("bgp", "with BGP and BFD", replace(_ORDINARY, bgp=True)),
    (_NOT_ON_OWNER, (_death("owner-dies", "the owner loses power", _PLAIN, _OWNER_DIES),)),
    (
        Layout(reporters=(OWNER, "n3")),
        (_death("other-dies", "another node loses power", _PLAIN, partial(acts.power_cut, node="n2")),),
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
                Count.RESET_PODS,
            ),
            _cut(
                "cut-3",
                "for 3 s",
                partial(acts.link_cut, node=OWNER, seconds=3),
                Count.UNMARKED,
                Count.RESET_PODS,
            ),
            # A kubelet compares its Pods' status with the API server's every 10 s.
            _cut(
                "cut-10",
                "for 10 s",
                partial(acts.link_cut, node="n2", seconds=10, watch_s=12),
                Count.UNMARKED,
                Count.LEFT_OPEN,
            ),
            _cut(
                "cut-data",
                "for 15 s, while its kubelet and its reporter still reach the API server",
                partial(acts.link_cut, node=OWNER, seconds=15, networks=["data"]),
                Count.UNMARKED,
                runs=1,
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
    """The labs that play each of these cases `runs` times, or as often as it asks.

    An ordinary cluster plays all runs of its cases. Elsewhere each run has a new lab, and all first runs come first.
    """
    wanted = {name: runs or CASES[name].runs for name in names}

    def due(layout: Layout, case: Case, run: int) -> int:
        times = wanted.get(case.name, 0)
        return times * (run == 0) if layout.ordinary else times > run

    return [
        (layout, played)
        for run in range(max(wanted.values()))
        for layout, cases in _SERIES
        if (played := tuple(case for case in cases for _ in range(due(layout, case, run))))
    ]
