"""Pods and EndpointSlices as the API sends them, and the reporter's view of them."""

import msgspec

from reporter import wire
from reporter.marks import LABEL
from reporter.objects import Node, Pod, Slice
from reporter.view import ClusterView

SINCE = "2026-01-01T00:00:00Z"
REPLICA_SET = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "controller": True}


def pod(
    name="a",
    node="n1",
    *,
    owner=REPLICA_SET,
    label=None,
    ready=None,
    containers_ready="True",
    address="198.18.0.1",
    others=(),
    **spec,
):
    conditions = [
        {"type": "ContainersReady", "status": containers_ready},
        ready or {"type": "Ready", "status": "True", "lastTransitionTime": SINCE, "lastProbeTime": None},
        *others,
    ]
    metadata = {
        "name": name,
        "namespace": "d",
        "uid": name,
        "resourceVersion": "7",
        "ownerReferences": [owner],
    }
    metadata["labels"] = {"app": "x"} | ({LABEL: label} if label else {})
    document = {
        "metadata": metadata,
        "spec": {"nodeName": node, **spec},
        "status": {"conditions": conditions, "podIPs": [{"ip": address}]},
    }
    return Pod.of(msgspec.convert(document, wire.Pod))


def piece(name, *pods, family="IPv4", **conditions):
    endpoints = [
        {
            "addresses": [each.metadata.name],
            "nodeName": each.node,
            "targetRef": {"uid": each.metadata.uid},
            "conditions": conditions,
        }
        for each in pods
    ]
    metadata = {
        "name": name,
        "namespace": "d",
        "resourceVersion": "9",
        "labels": {"kubernetes.io/service-name": "s"},
    }
    return Slice.of(
        msgspec.convert({"metadata": metadata, "addressType": family, "endpoints": endpoints}, wire.Slice)
    )


def view_of(pods, slices, node_since=SINCE):
    view = ClusterView()
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": node_since}
    view.set_node(
        Node.of(msgspec.convert({"metadata": {"name": "n1"}, "status": {"conditions": [ready]}}, wire.Node)),
        None,
    )
    for each in pods:
        view.set_pod(each, None)
    for each in slices:
        view.set_slice(each, None)
    return view


OTHER = pod("b", "n2")
