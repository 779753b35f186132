"""The objects that the demo and the scenarios put into a lab: the shipped manifests, a pool, echo backends."""

import base64
import json
import re
import secrets
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec
import yaml

from chaos.errors import ChaosError
from chaos.family import Family
from vipring import manifests

NAMESPACE: Final = "metallb-system"
POOL: Final = Family.IPV4.pool[0]
"""The pool of the lab."""

ECHO_PORT: Final = 7
ECHO_IMAGE: Final = "vipring/echo:v0.1.0"
BACKEND_LABEL: Final = "vipring-backend"
"""The echo Pods that carry this label with `yes` are the backends of every echo Service."""


class _Pool(msgspec.Struct):
    name: str
    protocol: str
    addresses: list[str]


class _Pools(msgspec.Struct, rename="kebab"):
    address_pools: list[_Pool]


def manifest(name: str) -> Path:
    """A file of `manifests/`. Raises ChaosError without it."""
    try:
        return manifests.path(name)
    except FileNotFoundError as error:
        raise ChaosError(str(error)) from None


def archives(image: Path | None) -> dict[str, Path]:
    """The image of manifests/vipring.yaml, for a lab that is to run it from this file; nothing where there is none."""
    return {} if image is None else {image_name(): image}


def image_name() -> str:
    """The image that manifests/vipring.yaml runs."""
    text = manifest("vipring.yaml").read_text(encoding="utf-8")
    return str(re.findall(r"^ *image: (\S+)", text, re.MULTILINE)[0])


def vipring(speaker_flags: Iterable[str] = ()) -> str:
    """manifests/vipring.yaml with further flags for the speakers, as YAML."""
    text = manifest("vipring.yaml").read_text(encoding="utf-8")
    before, command, after = text.partition("args: [speaker, ")
    if not command:
        raise ChaosError("manifests/vipring.yaml has no speaker to give flags to")
    own, bracket, rest = after.partition("]")
    # Of two values for a flag, the last one counts.
    return before + command + ", ".join([own, *speaker_flags]) + bracket + rest


def pool_config(*addresses: str) -> str:
    """manifests/example-config.yaml with these addresses, or POOL, in its (layer2) pool, as YAML."""
    document = yaml.safe_load(manifest("example-config.yaml").read_text(encoding="utf-8"))
    config = msgspec.convert(yaml.safe_load(document["data"]["config"]), _Pools)
    (pool,) = config.address_pools
    pool.addresses = list(addresses or [POOL])
    document["data"]["config"] = yaml.safe_dump(msgspec.to_builtins(config), sort_keys=False)
    return yaml.safe_dump(document, sort_keys=False)


def resources(*addresses: str) -> list[dict[str, object]]:
    """The pool and the advertisement of manifests/example-resources.yaml, with these addresses."""
    pool, advertisement = yaml.safe_load_all(manifest("example-resources.yaml").read_text(encoding="utf-8"))
    pool["spec"]["addresses"] = list(addresses)
    return [pool, advertisement]


def bgp_resources(peer: str, peer_asn: int, my_asn: int, addresses: str) -> list[dict[str, object]]:
    """The example's pool with these addresses, a BGPAdvertisement, and the BGPPeer `router`."""
    pool, advertisement = resources(addresses)
    router: dict[str, object] = {
        "apiVersion": "metallb.io/v1beta2",
        "kind": "BGPPeer",
        "metadata": {"name": "router", "namespace": NAMESPACE},
        "spec": {"peerAddress": peer, "peerASN": peer_asn, "myASN": my_asn},
    }
    return [pool, {**advertisement, "kind": "BGPAdvertisement"}, router]


def as_applied(objects: Iterable[Mapping[str, Any]]) -> list[dict[str, object]]:
    """The objects with the annotation of `kubectl apply`, which warns about objects without it."""
    found: list[dict[str, object]] = []
    for each in objects:
        metadata = {"annotations": {}, **each["metadata"]}
        text = json.dumps({**each, "metadata": metadata}, sort_keys=True, separators=(",", ":")) + "\n"
        annotations = {**metadata["annotations"], "kubectl.kubernetes.io/last-applied-configuration": text}
        found.append({**each, "metadata": {**metadata, "annotations": annotations}})
    return found


def bgp_config(peer: str, peer_asn: int, my_asn: int, addresses: str) -> str:
    """manifests/example-bgp.yaml with this router, these AS numbers and these addresses, as YAML."""
    document = yaml.safe_load(manifest("example-bgp.yaml").read_text(encoding="utf-8"))
    config = yaml.safe_load(document["data"]["config"])
    config["peers"][0] = {"peer-address": peer, "peer-asn": peer_asn, "my-asn": my_asn}
    config["address-pools"][0]["addresses"] = [addresses]
    document["data"]["config"] = yaml.safe_dump(config, sort_keys=False)
    return yaml.safe_dump(document, sort_keys=False)


def random_key() -> str:
    """128 random bytes in base64, as `openssl rand -base64 128` makes them."""
    return base64.encodebytes(secrets.token_bytes(128)).decode()


def secret(key: str) -> dict[str, object]:
    """The ring's secret, as `kubectl create secret generic memberlist` makes it."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "memberlist", "namespace": NAMESPACE},
        "type": "Opaque",
        "stringData": {"secretkey": key},
    }


def echo_pod(node: str) -> dict[str, object]:
    """A bare echo Pod on one node."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"echo-{node}", "namespace": "default", "labels": {BACKEND_LABEL: "yes"}},
        "spec": {
            "nodeName": node,
            "terminationGracePeriodSeconds": 1,
            "containers": [
                {
                    "name": "echo",
                    "image": ECHO_IMAGE,
                    "ports": [{"containerPort": ECHO_PORT, "protocol": "UDP"}],
                    "env": [{"name": "NODE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
                }
            ],
        },
    }


def echo_service(name: str, *addresses: str, family: Family = Family.IPV4) -> dict[str, object]:
    """A LoadBalancer Service in front of the echo Pods, with these addresses where any are given."""
    metadata: dict[str, object] = {"name": name, "namespace": "default"}
    spec: dict[str, object] = {
        **family.service,
        "type": "LoadBalancer",
        "selector": {BACKEND_LABEL: "yes"},
        "ports": [{"name": "echo", "port": ECHO_PORT, "targetPort": ECHO_PORT, "protocol": "UDP"}],
    }
    if len(addresses) == 1:
        spec["loadBalancerIP"] = addresses[0]
    elif addresses:
        metadata["annotations"] = {"metallb.io/loadBalancerIPs": ",".join(addresses)}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def echo_slice(name: str, nodes: Iterable[str]) -> dict[str, object]:
    """What the endpoints of an echo Service look like with a backend on each node; for planning, not for a lab."""
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": f"{name}-planned",
            "namespace": "default",
            "labels": {"kubernetes.io/service-name": name},
        },
        "addressType": "IPv4",
        "endpoints": [
            {"addresses": [f"192.0.2.{number}"], "nodeName": node, "conditions": {"ready": True}}
            for number, node in enumerate(nodes, 1)
        ],
        "ports": [{"name": "echo", "port": ECHO_PORT, "protocol": "UDP"}],
    }


def echo_objects(
    nodes: Iterable[str], services: Mapping[str, Sequence[str]], family: Family = Family.IPV4
) -> list[dict[str, object]]:
    """One echo Pod on each node, and the Services in front of them by name.

    Each Service asks for its addresses. One without addresses takes any.
    """
    return [
        *(echo_pod(node) for node in nodes),
        *(echo_service(name, *addresses, family=family) for name, addresses in services.items()),
    ]
