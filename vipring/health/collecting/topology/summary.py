"""Reduces the listed objects to a `Topology`, and finds the settings that concern the whole cluster. Pure."""

from typing import Final

from cluster.flags import is_on
from cluster.objects import ConfigMap, Container
from gossip.fastconfig import FastLaneConfig
from speaker.options import DEFAULT_GRACE_S, GRACE_FLAG, GRACE_VARIABLE
from speaker.ring.compatibility import speaker_of
from vipring.health.collecting.topology.announcers import announcers
from vipring.health.collecting.topology.backends import Backends
from vipring.health.collecting.topology.listed import CILIUM, Listed
from vipring.health.collecting.topology.owners import FLUX_RELEASE, RELEASE
from vipring.health.collecting.topology.sites import sites
from vipring.health.topology import Topology
from vipring.kube.scheduling import TOLERATED
from vipring.times import duration

_DNS_LABELS: Final = ("kube-dns", "coredns")
_OTHER_PROXIES: Final = frozenset({CILIUM, "kube-router", "antrea", "ovnkube-node", "kube-ovn-cni"})
"""The labels of the network plugins that can do kube-proxy's work."""


def topology_of(listed: Listed) -> Topology:
    """Build the topology. It copies no environment variable, argument or annotation, as those may hold secrets."""
    speakers = [found for pod in listed.speakers if (found := speaker_of(pod))]
    silences = [_silence_s(each) for each in speakers]
    graces = (duration(each.flags.get(GRACE_FLAG) or each.variable(GRACE_VARIABLE)) for each in speakers)
    minor = str(listed.version.get("minor")).rstrip("+")
    dns = [
        each.metadata.key
        for each, _ in listed.services
        if each.metadata.namespace == "kube-system" and each.metadata.labels.get("k8s-app") in _DNS_LABELS
    ]
    backends = Backends(listed)
    backends.add(
        *dns, *(each.metadata.key for each, _ in listed.services if each.spec.type == "LoadBalancer")
    )
    found_sites = sites(listed, {key: each.ingress for key, each in backends.found.items() if each.ingress})
    backends.add(*(key for site in found_sites for key in (*site.backends, *site.logins)))
    announcements, routers = announcers(listed, backends)
    return Topology(
        backends=backends.found,
        owners=backends.owners,
        sites=found_sites,
        dns=tuple(dns),
        announcements=announcements,
        routers=routers,
        api_servers=_api_servers(listed),
        kubernetes_minor=int(minor) if minor.isdecimal() else None,
        netfilter_proxy=_has_netfilter_proxy(listed),
        ipvs=bool(listed.kube_proxy and listed.kube_proxy.ipvs),
        ring=all(map(_has_ring, speakers)),
        silence_s=None if None in silences else max(filter(None, silences), default=0.0),
        grace_s=max(filter(None, graces), default=DEFAULT_GRACE_S),
        release=_release(listed),
        follows_logins=True,
        other_routes=tuple(sorted(listed.other_routes)),
        unread=listed.unread,
    )


def _has_ring(speaker: Container) -> bool:
    bound = "ml-bindaddr" in speaker.flags or any(
        each.name == "METALLB_ML_BIND_ADDR" for each in speaker.env or ()
    )
    return bound and not is_on(speaker.flags, "ml-wan-config")


def _silence_s(speaker: Container) -> float | None:
    flags = speaker.flags
    default = FastLaneConfig()
    if flags.get("fast-lane") == "off":
        return None
    misses = flags.get("fast-lane-misses") or ""
    pace_s = duration(flags.get("fast-lane-pace") or "") or default.pace_s
    return pace_s * (int(misses) if misses.isdecimal() else default.misses)


def _api_servers(listed: Listed) -> tuple[str, ...]:
    """Return the node of each API server. If no Node has a server's address, return all control-plane Nodes."""
    if not listed.has("Nodes", "EndpointSlices"):
        return ()
    nodes = listed.node_addresses()
    slices = (each for each, _ in listed.slices if each.service_key == "default/kubernetes")
    found = [
        nodes.get(one, "") for each in slices for end in each.endpoints or () for one in end.addresses[:1]
    ]
    labelled = [
        each.metadata.name
        for each in listed.nodes
        if TOLERATED & each.metadata.labels.keys() and not each.silent
    ]
    return tuple(found if found and all(found) else labelled or found)


def _has_netfilter_proxy(listed: Listed) -> bool | None:
    """Whether kube-proxy runs in iptables or nftables mode, or None if unclear. Without contrary evidence, it does."""
    if not listed.has("kube-proxy", "Pods") or not any(each.runs_metallb for each in listed.speakers):
        return None
    programs = listed.programs().keys()
    settings = listed.kube_proxy
    others = programs & _OTHER_PROXIES
    if settings and settings.ipvs:
        return False
    if listed.cilium is not None:
        if _forwards_load_balancers(listed.cilium):
            return False
        others.discard(CILIUM)
    if "kube-proxy" in programs:
        return None if CILIUM in others else True
    # No kube-proxy Pod runs. A ConfigMap without one is a leftover from a switch to an eBPF proxy.
    if settings or CILIUM in others:
        return False
    # k3s and MicroK8s embed kube-proxy. But if the API server runs as a Pod, a kube-proxy Pod would be expected too.
    return None if others or "kube-apiserver" in programs else True


def _forwards_load_balancers(cilium: ConfigMap) -> bool:
    """Whether Cilium takes the LoadBalancers' packets from kube-proxy. Older versions have `strict` and `probe`."""
    data = cilium.data or {}
    replaces = data.get("kube-proxy-replacement", "").lower() in {"true", "strict", "probe"}
    return replaces or data.get("enable-node-port") == "true"


def _release(listed: Listed) -> tuple[str, str] | None:
    namespaces = {pod.metadata.namespace for pod in listed.speakers}
    for meta in (each.metadata for each in listed.deployments if each.metadata.namespace in namespaces):
        chart, _, version = meta.labels.get("helm.sh/chart", "").partition("-")
        name = meta.annotations.get(RELEASE, "")
        # Flux would undo an upgrade of its own release.
        if chart == "vipring" and name and FLUX_RELEASE not in meta.labels:
            charts = {
                each.metadata.labels.get("helm.sh/chart")
                for each in listed.deployments
                if each.metadata.annotations.get(RELEASE) == name
            }
            # Upgrading an umbrella's release to vipring's chart would delete its other parts.
            return (name, version.replace("_", "+")) if len(charts) == 1 else None
    return None
