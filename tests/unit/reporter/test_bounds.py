"""No object costs more than a bound, and one past a limit harms only itself."""

import random
import socket

import anyio
import msgspec
import pytest

from reporter import network, throttle, view, wire
from reporter.marks import DEAD
from reporter.objects import Meta, Service, Slice
from reporter.probes import KNOWN_PODS, SEARCHED_PODS, Probe, Probes
from reporter.selection import Selection
from reporter.status import Spared
from reporter.throttle import Throttle
from reporter.writes import unmark
from tests.unit.reporter.builders import OTHER, piece, pod, view_of

LONG = "<" * 1_000_000


def size(held):
    return len(msgspec.json.encode(held))


def moved(one, namespace):
    return msgspec.structs.replace(one, metadata=msgspec.structs.replace(one.metadata, namespace=namespace))


def test_what_is_held_of_the_largest_objects_is_small():
    many = range(20_000)
    large = pod(
        owner={"apiVersion": LONG, "kind": LONG},
        ready={"type": "Ready", "status": "False", "reason": DEAD, "message": f"boot={LONG}"},
        volumes=[{"name": f"v{each}", "hostPath": {}} for each in many],
        containers=[{"volumeMounts": [{"name": f"v{each}"} for each in many]}],
    )
    assert (size(large) < 2000, large.exempt) == (True, Spared.VOLUME)
    endpoints = [{"addresses": [LONG], "targetRef": {"uid": uid}} for uid in (LONG, "a b", "\U0001f600", "a")]
    held = Slice.of(msgspec.convert({"endpoints": endpoints, "ports": [{"port": 80}] * 20_000}, wire.Slice))
    assert (size(held) < 200, [uid for uid, _ in held.endpoints()]) == (True, ["", "", "", "a"])
    assert Service.of(msgspec.convert({"spec": {"selector": {"a": LONG}}}, wire.Service)) is None


@pytest.mark.parametrize("port", [-1, 0, 65536])
def test_an_impossible_port_is_not_probed(port):
    assert Slice.of(msgspec.convert({"ports": [{"port": port}, {"port": 81}]}, wire.Slice)).port == 81


@pytest.mark.parametrize(
    "address",
    ["127.0.0.1", "::1", "::ffff:127.0.0.1", "169.254.0.1", "fe80::1", "::", "224.0.0.1", "a.example"],
)
def test_an_address_that_no_pod_can_have_is_not_held(address):
    assert pod(address=address).addresses == ()


def filler(number, namespace="d"):
    uids = " ".join(f"{number}-{each}" for each in range(1000))
    return Slice(Meta(f"big-{number}", namespace), f"{namespace}/big", "IPv4", 80, uids, bytes(1000))


def test_a_namespace_past_its_limit_is_named_and_alone_loses_its_marks_until_it_shrinks():
    one = pod()
    foreign = moved(pod("c"), "e")
    known = view_of([one, OTHER, foreign], [piece("s-1", one, OTHER), moved(piece("s-1", foreign), "e")])
    slices = [filler(number) for number in range(view.MAX_ENDPOINTS // 1000)]
    for each in slices[:-1]:
        known.set_slice(each, None)
    assert (len(known.memberships(one)), list(known.oversized())) == (1, [])
    known.set_slice(slices[-1], None)
    assert [(each.kind, each.name) for each in known.oversized()] == [("Namespace", "d")]
    assert (len(known.memberships(one)), len(known.memberships(foreign))) == (0, 1)
    known.set_slice(None, slices[0])
    assert (len(known.memberships(one)), list(known.oversized())) == (1, [])


def test_a_pod_in_too_many_slices_is_named_and_alone_loses_its_mark():
    one = pod()
    slices = [piece(f"s-{number}", one) for number in range(view.MAX_SLICES)]
    known = view_of([one, OTHER], [*slices, piece("both", one, OTHER)])
    assert [(each.kind, each.name) for each in known.oversized()] == [("Pod", "d/a")]
    assert (len(known.memberships(one)), len(known.memberships(OTHER))) == (0, 1)
    known.set_slice(None, slices[0])
    assert (len(known.memberships(one)), list(known.oversized())) == (view.MAX_SLICES, [])


def test_a_large_service_is_searched_once_for_all_pods_of_a_node():
    pods = [pod(f"p{number}") for number in range(100)]
    listed = msgspec.structs.replace(piece("s-1", *pods), service="d/big")
    known = view_of(pods, [listed, *map(filler, range(20))])
    assert set(map(Selection(known, "n1", ()).spared, pods)) == {Spared.LAST_ENDPOINT}
    assert 2000 < known.steps < 3000


def test_a_pod_of_another_namespace_is_not_a_services_other_endpoint():
    one = pod()
    foreign = moved(OTHER, "e")
    known = view_of([one, foreign], [piece("s-1", one, foreign)])
    assert Selection(known, "n1", ()).spared(one) is Spared.LAST_ENDPOINT


def test_a_namespace_that_is_costly_to_plan_waits_alone():
    limits = Throttle()
    limits.charge_planning("costly", throttle.STEPS + throttle.STEPS_PER_S, 0.0)
    assert limits.by_priority(["costly", "other"], 0.9) == ["other"]
    assert limits.by_priority(["costly", "other"], 1.1) == ["costly", "other"]


def test_all_namespaces_together_have_a_limit_too():
    limits = Throttle()
    sent = 0
    while limits.is_open(0.0):
        limits.record_sent(unmark(moved(OTHER, f"n{sent}")), 0.0)
        sent += 1
    assert sent == pytest.approx(throttle.SHARES * throttle.BURST, abs=1)


def test_many_pods_of_one_namespace_take_neither_the_search_nor_the_known_places():
    crowd = [pod(f"p{number}", address=f"198.18.1.{number}") for number in range(100)]
    foreign = moved(pod("c"), "e")
    known = view_of([*crowd, foreign], [piece("s-1", *crowd), moved(piece("s-1", foreign), "e")])
    probes = Probes(known, 7472, random.Random(1))
    probes.set_nodes({"n1": "node"})
    first = probes.take_routine_probes((), 0.0)
    assert len(first) == 1 + SEARCHED_PODS
    for probe in sorted(first, key=lambda each: each.group):
        probes.receive_answer(probe, 0.1)
    taken = probes.take_suspect_probes("n1")
    assert sorted(each.group for each in taken) == ["", *"d" * KNOWN_PODS, "e"]


@pytest.mark.system
async def test_a_flood_of_probes_displaces_only_those_of_its_own_namespace(monkeypatch):
    monkeypatch.setattr(network, "MAX_PROBES", 5)
    monkeypatch.setattr(network, "FAST_S", 600.0)
    answered = []
    done = anyio.Event()

    def note_answer(probe, _):
        answered.append(probe.group)
        if probe.group == "other":
            done.set()

    prober = network.Prober(note_answer)
    with socket.create_server(("127.0.0.1", 0)) as server:
        for group in ["other", *["flood"] * 20]:
            prober.send(Probe("n1", *server.getsockname(), "uid", group))
        with anyio.fail_after(10):
            await done.wait()
    prober.close()
    assert answered.count("flood") <= 4


@pytest.mark.system
@pytest.mark.parametrize(
    ("fresh_s", "sent", "kept"),
    [
        (600.0, "aabbccNNNN", "NNNN"),
        (600.0, "NNNNaabbcc", "NNNN"),
        (600.0, "aNNNNNNNNN", "aNNNNN"),
        (-1.0, "NNabbbbbbb", "bbbbbb"),
    ],
    ids=["nodes displace Pods", "Pods spare nodes", "Pods keep a share", "stale ones go first"],
)
async def test_which_probes_are_kept_when_there_are_too_many(monkeypatch, fresh_s, sent, kept):
    """N is a node's probe, and any other letter is the namespace of a Pod's."""
    monkeypatch.setattr(network, "MAX_PROBES", 6)
    monkeypatch.setattr(network, "NODES_SHARE", 0.7)
    monkeypatch.setattr(network, "FAST_S", fresh_s)
    answered = []
    done = anyio.Event()

    def note_answer(probe, _):
        answered.append(probe.node)
        if len(answered) == 6:
            done.set()

    prober = network.Prober(note_answer)
    with socket.create_server(("127.0.0.1", 0)) as server:
        for name in sent:
            prober.send(Probe(name, *server.getsockname(), *(() if name == "N" else ("uid", name))))
        with anyio.fail_after(10):
            await done.wait()
    prober.close()
    assert sorted(name for name in answered if name in kept) == sorted(kept)
