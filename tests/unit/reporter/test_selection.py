"""From the API's own JSON to the writes for a dead node."""

import random

import pytest
from msgspec.structs import replace

from reporter import planner, writes
from reporter.marks import Mark
from reporter.objects import MAX_GATES
from reporter.probes import Probes
from reporter.selection import Selection, removable
from reporter.status import Spared
from tests.unit.reporter.builders import OTHER, REPLICA_SET, SINCE, piece, pod, view_of

HOST_PATH = [{"name": "host", "hostPath": {"path": "/data"}}]


def spared(view, one, suspected):
    return Selection(view, one.node, suspected).spared(one)


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({}, None),
        ({"label": "false"}, Spared.OPTED_OUT),
        ({"owner": {**REPLICA_SET, "kind": "StatefulSet"}}, Spared.NO_REPLICA_SET),
        ({"owner": {**REPLICA_SET, "apiVersion": "example.com/v1"}}, Spared.NO_REPLICA_SET),
        ({"owner": {**REPLICA_SET, "controller": False}}, Spared.NO_REPLICA_SET),
        ({"owner": {**REPLICA_SET, "kind": "DaemonSet"}, "label": "true"}, None),
        ({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]}, Spared.VOLUME),
        ({"volumes": [{"name": "v", "ephemeral": {"volumeClaimTemplate": {}}}]}, Spared.VOLUME),
        (
            {"volumes": [{"name": "v", "emptyDir": {}}], "containers": [{"volumeMounts": [{"name": "v"}]}]},
            None,
        ),
        (
            {"volumes": HOST_PATH, "containers": [{"volumeMounts": [{"name": "host", "readOnly": True}]}]},
            None,
        ),
        ({"volumes": HOST_PATH, "containers": [{}, {"volumeMounts": [{"name": "host"}]}]}, Spared.VOLUME),
        ({"volumes": HOST_PATH, "initContainers": [{"volumeMounts": [{"name": "host"}]}]}, Spared.VOLUME),
    ],
)
def test_the_kind_of_pod_decides(fields, reason):
    one = pod(**fields)
    assert spared(view_of([one, OTHER], [piece("s-1", one, OTHER)]), one, ()) == reason


def test_another_endpoint_counts_in_any_slice_of_the_family_while_it_is_ready_and_its_node_lives():
    one = pod(label="true")
    unready = pod("b", "n2", ready={"type": "Ready", "status": "False"})

    def reason(other, its_slice, suspected=()):
        return spared(view_of([one, other], [piece("s-1", one), its_slice]), one, suspected)

    assert reason(OTHER, piece("s-2", OTHER)) is None
    assert reason(OTHER, piece("s-2", OTHER), suspected={"n2"}) is Spared.LAST_ENDPOINT
    assert reason(OTHER, piece("s-2", OTHER, family="IPv6")) is Spared.LAST_ENDPOINT
    assert reason(OTHER, piece("s-2", OTHER, ready=False)) is Spared.LAST_ENDPOINT
    assert reason(unready, piece("s-2", unready)) is Spared.LAST_ENDPOINT


def marked(**fields):
    write = writes.mark(pod(), boot="b.1", node_since=SINCE, wall="2026-02-02T00:00:00.000Z")
    return pod(ready=write.body["status"]["conditions"][0], **fields)


def test_a_mark_carries_what_its_removal_needs():
    one = marked()
    assert one.mark == Mark("b.1", SINCE, SINCE)
    assert writes.unmark(one).body["status"]["conditions"][0]["lastTransitionTime"] == SINCE
    assert removable(view_of([one], []), one, "b.1")
    assert not removable(view_of([one], []), one, "b.2")
    assert not removable(view_of([one], [], node_since="2026-03-03T00:00:00Z"), one, "b.1")
    assert not removable(view_of([], []), marked(containers_ready="False"), "b.1")
    assert not removable(view_of([], []), pod(ready={"type": "Ready", "status": "False"}), "b.1")


@pytest.mark.parametrize(
    ("gates", "status", "expected"),
    [(1, "True", True), (1, "False", False), (1, None, False), (MAX_GATES + 1, "True", False)],
)
def test_a_mark_is_removed_only_while_the_readiness_gates_are_true(gates, status, expected):
    others = [{"type": "a/gate", "status": status}] if status else []
    one = marked(readinessGates=[{"conditionType": "a/gate"}] * gates, others=others)
    assert removable(view_of([one], []), one, "b.1") == expected


def test_an_unknown_boot_is_not_the_same_boot():
    one = replace(marked(), mark=marked().mark._replace(boot=""))
    assert not removable(view_of([one], []), one, "")


def test_a_terminating_endpoint_is_not_made_ready_again():
    one = marked()
    slices = [piece("s-1", one, ready=False, terminating=True), piece("s-2", OTHER, one, ready=False)]
    (first,) = planner.for_returned(view_of([one], slices), [one], "b.1")
    assert first.path.endswith("/s-2")
    assert [(step["path"], step["value"]) for step in first.body] == [
        ("/metadata/resourceVersion", "9"),
        ("/endpoints/1/conditions/ready", True),
        ("/endpoints/1/conditions/serving", True),
    ]


def test_the_view_keeps_nothing_of_deleted_objects():
    one = marked()
    its_slice = piece("s-1", pod())
    view = view_of([one], [its_slice])
    view.set_pod(None, one)
    view.set_slice(None, its_slice)
    view.set_node(None, view.nodes["n1"])
    assert not any(vars(view).values())


def test_pods_with_volumes_and_opted_out_ones_get_no_probe():
    claim = [{"name": "v", "persistentVolumeClaim": {}}]
    daemon = pod("daemon", owner={**REPLICA_SET, "kind": "DaemonSet"}, address="198.18.0.2")
    pods = [
        pod(),
        daemon,
        pod("database", volumes=claim, address="198.18.0.3"),
        pod("out", label="false", address="198.18.0.4"),
        pod("host", hostNetwork=True, address="198.18.0.5"),
        pod("agent", hostNetwork=True, owner={}, address="198.18.0.6"),
    ]
    probes = Probes(view_of(pods, [piece("s-1", *pods)]), 7472, random.Random(1))
    probes.set_nodes({"n1": "node"})
    taken = probes.take_routine_probes((), 0.0)
    assert sorted(probe.pod for probe in taken) == ["", "a", "daemon", "host"]
