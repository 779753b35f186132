"""Whole forecasts and screens for clusters that differ in one respect, compared with recorded/cases.txt."""

import io
from functools import cache

import pytest
from rich.console import Console

from speaker.status import RelayNeighbourStatus
from tests.clusters import ROUTER
from tests.edits import GONE, edited, plus
from tests.recorded import record, record_change
from tests.unit.vipring.forecast.world import ALL, CLAIM, DIRECT, FRONT, LOCAL, ROUTED, SHOP, TRAEFIK, World
from vipring.forecast.document import ForecastError, exceeding, forecast
from vipring.forecast.render import show
from vipring.health.inspection import Inspection
from vipring.health.snapshot import NodeFacts
from vipring.health.topology import Announcement, Backend, Endpoint, Router, Site


def on_one_node(world, *nodes, **shape):
    return world.run(SHOP, *nodes).run(DIRECT, *nodes, **shape).run(FRONT, *nodes, labels=TRAEFIK)


def local(world):
    return (
        world.run(DIRECT, service=LOCAL)
        .run(ROUTED, "n1", service=LOCAL)
        .run(FRONT, "n1", labels=TRAEFIK, service=LOCAL)
    )


WORLDS = {
    "spread out": World,
    "single Pods": lambda: on_one_node(World(), "n1"),
    "MetalLB": lambda: World(metallb=True).run(SHOP, "n1"),
    "no reporter": lambda: World(reporters=()).run(DIRECT, "n1", "n1", "n2"),
    "Local": lambda: local(World()),
    "Local with MetalLB": lambda: local(World(metallb=True)),
}
RELAYS, PEERS = "speakers * status relay", "speakers * status peers *"
PODS, OWNERS = "topology backends * endpoints *", "topology owners *"
ROUTERS, PLANS, SITES = "topology routers *", "topology announcements *", "topology sites *"
NO_SPEAKER = {"speakers node=n3": GONE}
NO_RESETS = {f"{RELAYS} resets on": False}
STICKY = {"topology backends * sticky": True}
CLAIMS = {f"{PODS} spared": "volume", f"{OWNERS} has_claim": True}
PROXIES = {f"{PODS} spared": "noReplicaSet", f"{OWNERS} kind": "DaemonSet"}
BFD = {f"{PEERS} bfd": "up", f"{ROUTERS} bfd_s": 0.9}
SCALED = {f"{OWNERS} autoscaler": "HorizontalPodAutoscaler web"}
CHARTED = {f"{OWNERS} source": "the values of the release web", f"{OWNERS} chart": "traefik"}
ENVOY = {f"{OWNERS} ingress": "Envoy"}
CONTROLLED = {"topology backends team-1/web-1 configured_by": (DIRECT,)}


def neighbours(count, *, watched):
    return {
        f"{RELAYS} neighbours": tuple(
            RelayNeighbourStatus(f"n{2 + each}", "", "alive", watched=watched) for each in range(count + 1)
        )
    }


CASES = {
    "no resets": NO_RESETS,
    "no resets, managed control plane": NO_RESETS | {"topology api_servers": ("", "", "")},
    "no resets on one node": {"speakers node=n2 status relay resets on": False},
    "resets not asked for": {f"{RELAYS} resets": None},
    "no relay": {RELAYS: None},
    "relay off on one node": {"speakers node=n2 status relay state": "off"},
    "silent speaker": {"speakers node=n2 status": None, "speakers node=n2 silence": "timeout"},
    "unready speaker": {"speakers node=n2 pod ready": False},
    "unscheduled speaker": {"speakers node=n3 pod scheduled": False, "nodes name=n3": GONE},
    "one speaker of MetalLB": {"speakers node=n3 pod metallb": True},
    "two speakers": NO_SPEAKER,
    "two speakers that watch a node": NO_SPEAKER | neighbours(1, watched=True),
    "a further node": {"nodes": plus(NodeFacts(name="n4"))},
    **{
        f"Pods without a speaker, {count} nodes watched": {"nodes": plus(NodeFacts(name="n4")), "topology backends * endpoints 2 node": "n4"} | neighbours(count + 1, watched=bool(count))
        for count in (0, 32, 33)
    },
    "silent reporter": {"reporters 0 status": None, "reporters 0 silence": "timeout"},
    "one reporter": {"reporters 1": GONE},
    "no ring": {"topology ring": False},
    "no ring on one node": {"speakers node=n2 status ring enabled": False},
    "no heartbeats": {"topology silence_s": None},
    **{f"silence of {each} s": {"topology silence_s": each} for each in (1, 1.5, 6, 20)},
    "long grace": {"topology grace_s": 20},
    "no table": {"table": None},
    "maintenance": {"speakers node=n2 status maintenance": True, "speakers * status vips * ranking": lambda nodes: nodes[:1]},
    "one candidate": {"speakers * status vips * ranking": lambda nodes: nodes[:1], f"{PLANS} candidates": lambda nodes: nodes[:1]},
    "owners without a ranking": {"speakers * status vips": ()},
    "no configuration": {"topology announcements": {}},
    "restricted": {f"{PLANS} restricted": True},
    "spreading": {f"{PLANS} spread": True},
    "no spreading": {f"{PLANS} spread": False},
    "floating": {f"{PLANS} floating": True, f"{PEERS} floating_next_hops": True},
    "floating at no router": {f"{PLANS} floating": True},
    "floating for no address": {f"{PLANS} floating": False, f"{PEERS} floating_next_hops": True},
    "other router": {f"{PLANS} routers": ()},
    "unknown router": {f"{PEERS} peer": "198.18.0.2:179"},
    "router on the node": {f"{PEERS} peer": "127.0.0.1:179"},
    "no session": {f"{PEERS} state": "idle"},
    "one session": {"speakers node=n1,n2 status peers * state": "idle"},
    "second session": {"speakers * status peers": lambda peers: peers + edited(peers, {"* peer": "198.18.0.2:179", "* hold_time_s": 0})},
    "BFD": BFD,
    "slow BFD": BFD | {f"{ROUTERS} bfd_s": 1.5},
    "BFD down": BFD | {f"{PEERS} bfd": "down"},
    "BFD without a profile": {f"{PEERS} bfd": "up"},
    "BFD with an unknown router": BFD | {f"{PEERS} peer": "198.18.0.2:179"},
    **{f"hold time {each}": {f"{PEERS} hold_time_s": each} for each in (None, 0, 9)},
    "short hold time with vipring": {f"{ROUTERS} hold_time_s": 9},
    "router in a ConfigMap": {f"{ROUTERS} name": ""},
    "router in Git": {f"{ROUTERS} source": "Git"},
    **{f"Kubernetes {each}": {"topology kubernetes_minor": each} for each in (None, 29, 30)},
    **{f"netfilter {each}": {"topology netfilter_proxy": each} for each in (True, False)},
    "Helm": {"topology release": ("lb", "0.9.0")},
    **{f"servers {each}": {"topology api_servers": each} for each in ((), ("n1", "n2"), ("n2",), ("",))},
    "unknown Pods": {f"{PODS} owner": ""},
    "Pods outside": {"topology backends * endpoints": plus(Endpoint())},
    "unknown endpoints": {"topology backends": {}},
    "no endpoints": {"topology backends * endpoints": ()},
    "no endpoints behind the site": {f"topology backends {SHOP} endpoints": ()},
    "no address": {"services 1 addresses": ()},
    "two addresses": {"services 2 addresses": plus("198.19.1.77")},
    "other class": {"services 1 lb_class": "other"},
    "UDP": {"services * ports * protocol": "UDP"},
    **{f"{each} Services": {f"topology backends * {each}": True} for each in ("publishes_unready", "sticky", "zoned")},
    **{f"{each} Pods": {f"{PODS} {each}": True} for each in ("waits_for_grace", "volume", "pinned", "unnamed")},
    "one Pod with a volume": {"topology backends * endpoints 0 volume": True},
    "ports that one Pod serves": {"topology backends * endpoints node=n2,n3 lacks": ("http",), "topology backends * endpoints node=n1 lacks": ("admin",)},
    "half of the Pods on one node": {"topology backends * endpoints": lambda pods: (*pods, pods[0])},
    **{f"eviction after {each} s": STICKY | {f"{PODS} eviction_s": each} for each in (None, -20, 10, 11)},
    **{f"probes after {each} s": {f"{PODS} delay_s": each, f"{PODS} eviction_s": 0} for each in (10, 11)},
    **{f"spared as {each}": {f"{PODS} spared": each} for each in ("optedOut", "lastEndpoint", "oversized", "volume", "noReplicaSet")},
    "shared claim": CLAIMS,
    "shared claim of an operator": CLAIMS | {f"{OWNERS} editable": False},
    "shared claim of a StatefulSet": CLAIMS | {f"{OWNERS} kind": "StatefulSet"},
    "shared claim, opted out": CLAIMS | {f"{PODS} spared": "optedOut"},
    "DaemonSets": PROXIES,
    "DaemonSets that opted out": PROXIES | {f"{PODS} spared": "optedOut"},
    **{f"workloads with {each}": {f"{OWNERS} {each}": True} for each in ("exclusive", "local_data", "host_ports", "has_spread_constraints")},
    **{f"sticky with {each}": STICKY | {f"{OWNERS} {each}": True} for each in ("has_tolerations", "sets_eviction")},
    **{f"room on {each}": {f"{OWNERS} other_nodes": each, f"{OWNERS} replicas": 1} for each in ((), ("n2",), ("n2", "n3", "n9"))},
    "operator": {f"{OWNERS} editable": False},
    "Envoy": ENVOY | {f"{OWNERS} editable": False},
    "other ingress controller": CHARTED | {f"{OWNERS} ingress": "HAProxy"},
    "chart": CHARTED,
    "autoscaler": SCALED,
    "chart with an autoscaler": CHARTED | SCALED,
    "chart with KEDA": CHARTED | {f"{OWNERS} autoscaler": "ScaledObject web"},
    "unknown autoscaler": {f"{OWNERS} autoscaler": None},
    "two entrances": {f"{SITES} entrances": (FRONT, DIRECT)},
    "two entrances, one unknown": {f"{SITES} entrances": ("a/b", DIRECT)},
    "no entrance": {f"{SITES} entrances": ()},
    "no entrance to an IngressRoute": {f"{SITES} entrances": (), f"{SITES} of_traefik": True},
    "no backend": {f"{SITES} backends": ()},
    "one idle backend": {f"{SITES} backends": ("a/idle", SHOP), "topology backends a/idle": Backend()},
    "plugin": {f"{SITES} unfollowed": ("a plugin",)},
    "logins": {f"{SITES} logins": (ROUTED, "a/idle"), "topology backends a/idle": Backend()},
    "control plane": CONTROLLED,
    "single control plane": CONTROLLED | {f"topology backends {DIRECT} endpoints": lambda pods: edited(pods[:1], {"0 pinned": True})},
    "control plane elsewhere": CONTROLLED | {f"topology backends {DIRECT} endpoints": lambda pods: edited(pods[:1], {"0 node": "n2", "0 pinned": True})},
    "three sites": {"topology sites": plus(Site(name="a.test"), Site(name="b.test", entrances=("a/b",)), Site(name="c.test"))},
    "DNS": {"topology dns": (SHOP, DIRECT, "a/idle"), "topology backends a/idle": Backend()},
    "unread": {"topology unread": {"Ingresses": "403", "Middlewares": "403", "Pods": "timeout"}},
    "other routes": {"topology other_routes": ("Routes",), "topology follows_logins": False},
    "older bundle": {"topology": None, "inspection": Inspection(endpoint_nodes={DIRECT: ("n1",), FRONT: ("n1", "n2")})},
    "older bundle of status": {"topology": None},
    "two routers": {"topology routers": lambda old: old | {"198.18.0.2:179": Router(metallb_hold_time_s=200, hold_time_s=200)}, f"{PLANS} routers": plus("198.18.0.2:179")},
    "second address on one node": {"services 2 addresses": plus("198.19.1.77"), "topology announcements 198.19.1.77": Announcement(candidates=("n2",), routing_nodes=("n3",), routers=(ROUTER,))},
    "class of the speakers": {"speakers * pod lb_class": "own", "services 2 lb_class": "own"},
    "silent reporter on a dead node": {"reporters 0 status": None, "reporters 0 silence": "timeout", "reporters 0 pod node": "n9"},
    "two workloads behind one Service": {f"topology backends {SHOP} endpoints": lambda pods: (*edited(pods[:1], {"0 owner": f"Deployment {DIRECT}", "0 volume": True}), *pods)},
    "shared claim on one node of two": CLAIMS | {"topology backends * endpoints node=n2,n3 owner": f"Deployment {ROUTED}"},
    "Deployments without a ReplicaSet": {f"{PODS} spared": "noReplicaSet"},
    "long grace for sticky Pods": {"topology grace_s": 20, f"topology backends {FRONT} endpoints * waits_for_grace": True, f"{RELAYS} state": "off"},
    "failure": {"failure": "no answer"},
    "no Services": {"unread": {"services": "403"}},
    "no speakers": {"speakers": ()},
}  # a table  # fmt: skip


def described(snapshot, node=None):
    try:
        found = forecast(snapshot, node, ("--context", "lab"))
    except ForecastError as error:
        return [str(error)]
    lines = [
        f"{found.load_balancer} on {found.nodes}, without {found.left_out}",
        f"over 10 s: {exceeding(found, 10)}",
    ]
    for row in found.rows:
        for case in filter(None, (row.today, row.with_vipring)):
            volume = " volume" * case.volume
            where = f"{' '.join(case.nodes)} {case.cause}{volume}"
            lines.append(f"{row.name} {case.outage}/{case.at_least} step {row.step} {where}: {case.because}")
    for step in found.steps:
        lines += [
            f"{step.id} {step.nodes} gains {step.gain}{' worse' * step.worse_today}",
            f"{step.text} {step.command}",
        ]
    for each in found.deaths:
        counts = (
            one and f"{one.down}+{one.unknown}" for one in (each.today, each.with_vipring, each.after_step)
        )
        lines.append(f"{each.node} {' '.join(one or '-' for one in counts)}")
    return [*lines, *found.warnings, *found.notes]


@cache
def unchanged(name):
    snapshot = WORLDS[name]().snapshot()
    return snapshot, described(snapshot)


def test_the_second_candidate_is_a_node_in_maintenance_if_there_is_one():
    world = World(nodes=5)
    world.lists["nodes"]["n5"]["metadata"]["labels"] = {"vipring.io/maintenance": "true"}
    plans = world.snapshot().topology.announcements.values()
    assert {each.candidates[1] for each in plans if each.candidates} == {"n5"}


@pytest.mark.parametrize("name", WORLDS)
def test_each_cluster(name):
    snapshot, lines = unchanged(name)
    record(*described(snapshot))
    for node in ("n2", "n9"):
        record_change(f"--node {node}", lines, described(snapshot, node))


@pytest.mark.parametrize("case", CASES)
def test_what_a_difference_changes(case):
    for name in WORLDS:
        snapshot, lines = unchanged(name)
        record_change(f"{name}:", lines, described(edited(snapshot, CASES[case])))


def named(count, name):
    """The forecast of a cluster with single Pods, whose nodes have these names."""
    found = forecast(on_one_node(World(count), "n2").snapshot())
    return edited(
        found, {"deaths * node": name.format, "deaths 6 today unknown": 1, "deaths 7 today down": 9}
    )


def crowded(steps, notes, sites=0):
    world = World(metallb=True).run(DIRECT, "n1", pod=CLAIM).run(FRONT, "n1", labels=TRAEFIK)
    for number in range(sites):
        world.run(f"a/{number}", "n2", kind="StatefulSet").ingress(
            f"{number}.test", f"a/{number}", world.addresses[FRONT]
        )
    changes = {"steps": lambda old: (old * 3)[:steps], "notes": [f"Note {each}." for each in range(notes)]}
    return edited(forecast(world.snapshot()), changes)


def of_case(name, case, node=None):
    return forecast(edited(unchanged(name)[0], CASES[case]), node)


SCREENS = {
    "seven nodes": lambda: named(7, "{}"),
    "eight nodes with long names": lambda: named(8, "{}.eu-west.compute.internal"),
    "names that just fit": lambda: named(3, "{}.twenty-three-letters"),
    "first labels that just fit": lambda: named(3, "twenty-three-letters-{}.test"),
    "long first labels": lambda: named(3, "a-worker-in-the-second-rack-{}.test"),
    **{f"{steps} steps and {notes} notes": lambda a=steps, b=notes: crowded(a, b) for steps, notes in ((0, 0), (1, 6), (2, 7), (4, 1), (5, 30))},
    "many sites": lambda: crowded(3, 0, sites=3),
    "one cause": lambda: edited(crowded(0, 0, sites=3), {"warnings": ["A long warning. " * 130] * 2}),
    "commands at the margin": lambda: edited(crowded(2, 0), {"steps 0 command": "x" * 77, "steps 1 command": "x" * 78}),
    "no rows": lambda: of_case("spread out", "no endpoints"),
    "no nodes": lambda: edited(crowded(0, 0), {"deaths": []}),
    "one node": lambda: forecast(World(1, reporters=(), servers=ALL[:1]).snapshot()),
    "a chosen node": lambda: of_case("single Pods", "DNS", "n2"),
    "unread": lambda: of_case("MetalLB", "unread"),
    "a gain": lambda: of_case("MetalLB", "netfilter True"),
    "a slow failover": lambda: of_case("spread out", "silence of 20 s"),
}  # a table  # fmt: skip


@pytest.mark.parametrize("name", SCREENS)
def test_the_screen(name):
    found = SCREENS[name]()
    screens = []
    for everything in (False, True):
        out = io.StringIO()
        show(
            Console(file=out, width=200, force_terminal=True, color_system="standard", _environ={}),
            found,
            everything=everything,
        )
        screens.append(out.getvalue().replace("\x1b", "").splitlines())
    record(*screens[0])
    record_change("--all", *screens)
