"""Finds what a migration changes for BGP routers, and where frr-k8s would conflict with vipring. Pure."""

import base64
import re
from collections.abc import Collection, Iterator
from typing import Final

import msgspec

from cluster.config.passwords import differs_in_frr, key_of
from cluster.config.resources.checks import selector
from cluster.config.resources.fields import LabelSelector
from cluster.config.resources.kinds import PEER, POOL
from cluster.errors import ConfigError
from cluster.text import few, shown
from speaker.decide.diagnosis import parse
from vipring.kube.objects import Ref, Store, Tree, at, of_kind
from vipring.migrate.announcements import StatusTerms, router_named
from vipring.migrate.errors import MigrateError
from vipring.migrate.metallb import MetalLB
from vipring.migrate.steps import Patch
from vipring.migrate.workloads import FRR_LOCAL_PREF

_ONE_FAMILY_SINCE: Final = (0, 15)
"""The first MetalLB version in which FRR sends a peer only the routes of the session's IP family."""
_RAW_NEIGHBOR: Final = re.compile(r"^\s*neighbor\s+(\S+)\s+(?:remote-as|interface|peer-group)", re.MULTILINE)


def both_families(cluster: Store, metallb: MetalLB) -> list[Patch]:
    """Return the BGPPeer patches that keep both IP families on one session, as FRR did before MetalLB 0.15."""
    if (
        metallb.mode == "native"
        or (metallb.speaker.program.version or _ONE_FAMILY_SINCE) >= _ONE_FAMILY_SINCE
    ):
        return []
    families = {
        ":" in addresses
        for pool in of_kind(cluster, POOL.name).values()
        for addresses in pool["spec"]["addresses"]
    }
    peers = {ref: at(peer, "spec") for ref, peer in of_kind(cluster, PEER.name).items()}
    return [
        Patch(ref, {"spec": {"dualStackAddressFamily": True}})
        for ref, spec in peers.items()
        if families - {":" in spec.get("peerAddress", "")}
        and not (spec.get("disableMP") or spec.get("dualStackAddressFamily"))
    ]


def notes(cluster: Store, metallb: MetalLB) -> Iterator[str]:
    """Yield notes on the BGP behaviour and monitoring that change with the migration."""
    if metallb.mode != "native":
        yield (
            f"the speakers get --default-local-pref={FRR_LOCAL_PREF}: as with FRR, that is the LOCAL_PREF "
            "of advertisements without localPref"
        )
    if metallb.frr_daemons:
        yield "frr-k8s is removed, so alerts on `frrk8s_*` metrics go silent: use `metallb_bgp_*` and `metallb_bfd_*`"
        yield (
            "nothing updates frr-k8s's BGPSessionState and FRRNodeState objects any more, and they go away: "
            "let scripts read `vipring status --json` or the ServiceBGPStatus objects"
        )
    yield from hold_times(cluster, metallb)
    if silent := [name for name, spec in _peers(cluster).items() if "enableGracefulRestart" not in spec]:
        yield (
            f"BGPPeer {few(silent)}: vipring offers graceful restart, "
            "so routers keep a stopped speaker's routes for up to 20 s. "
            "`enableGracefulRestart: false` keeps MetalLB's behaviour"
        )


def hold_times(cluster: Store, metallb: MetalLB) -> Iterator[str]:
    """Yield a note on the BGPPeers whose default hold time changes, in a migration or a Helm upgrade."""
    peers = _peers(cluster)
    untimed = [name for name, spec in peers.items() if not spec.keys() & {"holdTime", "keepaliveTime"}]
    if untimed and metallb.mode != "native":
        yield (
            f"BGPPeer {few(untimed)}: "
            "the default hold time falls from FRR's 180 s to 90 s, which a router's minimum may refuse. "
            "`holdTime: 180s` keeps it"
        )


def conflicts(cluster: Store, metallb: MetalLB) -> Iterator[str]:
    """Yield the reasons why vipring could not re-establish the BGP sessions that FRR has now."""
    yield from passwords(cluster, metallb)
    yield from _beside_frr_k8s(cluster, metallb)


def password_secrets(cluster: Store) -> Iterator[Ref]:
    """The Secrets that BGPPeers name."""
    for ref, peer in of_kind(cluster, PEER.name).items():
        if name := at(peer, "spec", "passwordSecret").get("name"):
            yield Ref("Secret", ref.namespace, name)


def passwords(cluster: Store, metallb: MetalLB) -> Iterator[str]:
    """Yield a refusal for each BGP password with a leading or trailing space, which FRR drops and vipring keeps."""
    for name, peer in _peers(cluster).items() if metallb.mode != "native" else ():
        secret = cluster.get(Ref("Secret", metallb.namespace, at(peer, "passwordSecret").get("name", "")), {})
        stored = base64.b64decode(at(secret, "data").get("password", "")).decode(errors="replace")
        if differs_in_frr(key_of(peer.get("password") or stored)):
            yield (
                f"BGPPeer {name}: its password begins or ends with a space, "
                "which FRR drops and vipring keeps: delete the space"
            )


def _beside_frr_k8s(cluster: Store, metallb: MetalLB) -> Iterator[str]:
    """Yield the conflicts between vipring and an frr-k8s that stays installed.

    frr-k8s shares one session per router between MetalLB and the user's configuration; vipring would open a second.
    """
    if metallb.mode != "frr-k8s" or metallb.frr_daemons:
        return
    peers = _peers(cluster)
    for ref, tree in metallb.users_frr(cluster).items():
        nodes = _selected(cluster, [at(tree, "spec", "nodeSelector")])
        for name, peer in peers.items():
            shared = any(_same_session(peer, neighbor) for neighbor in _neighbors(tree))
            if shared and nodes & _selected(cluster, peer.get("nodeSelectors") or [{}]):
                yield (
                    f"{ref} and BGPPeer {name} both peer with {shown(_router(peer))}, "
                    "which takes one session from each address: "
                    "remove one of them, or give each a source address of its own"
                )
    if with_bfd := [name for name, peer in peers.items() if peer.get("bfdProfile")]:
        yield (
            f"BGPPeer {few(with_bfd)}: spec.bfdProfile: "
            "frr-k8s stays and keeps the ports of BFD, so vipring cannot use them: "
            "remove the field first"
        )


def sends_default_local_pref(cluster: Store) -> bool:
    """Whether there are an iBGP peer and an advertisement without localPref."""
    internal = any(
        spec.get("peerASN") == spec.get("myASN") or spec.get("dynamicASN") == "internal"
        for spec in _peers(cluster).values()
    )
    advertisements = of_kind(cluster, "BGPAdvertisement").values()
    return internal and any(
        not at(advertisement, "spec").get("localPref") for advertisement in advertisements
    )


def status_terms(cluster: Store, metallb: MetalLB) -> StatusTerms:
    """Return the context needed to interpret MetalLB's ServiceL2Status and ServiceBGPStatus objects."""
    return StatusTerms(metallb.status_protocols, by_name(cluster))


def by_name(cluster: Store) -> dict[str, str]:
    """The address or interface of each BGPPeer."""
    return {name: _router(peer) for name, peer in _peers(cluster).items()}


def named(cluster: Store, names: Collection[str]) -> set[str]:
    """Resolve the values of --skip-peer to router addresses or interfaces. Raises MigrateError for unknown names."""
    routers = by_name(cluster)
    found = {name: routers.get(name) or router_named(name) for name in names}
    for name, router in found.items():
        if router not in routers.values() and not parse(router):
            raise MigrateError(
                f"--skip-peer: there is no BGPPeer {shown(name)}; allowed: the name, address or interface of one"
            )
    return set(found.values())


def _peers(cluster: Store) -> dict[str, Tree]:
    return {ref.name: at(tree, "spec") for ref, tree in of_kind(cluster, PEER.name).items()}


def _router(spec: Tree) -> str:
    return router_named(spec.get("peerAddress") or spec.get("address") or spec.get("interface", ""))


def _neighbors(configuration: Tree) -> Iterator[Tree]:
    for router in at(configuration, "spec", "bgp").get("routers") or ():
        yield from ({"vrf": router.get("vrf"), **neighbor} for neighbor in router.get("neighbors") or ())
    raw = at(configuration, "spec", "raw").get("rawConfig", "")
    yield from ({"address": address} for address in _RAW_NEIGHBOR.findall(raw))


def _same_session(peer: Tree, neighbor: Tree) -> bool:
    source = peer.get("sourceAddress")
    return (
        _router(peer) == _router(neighbor)
        and (peer.get("vrf") or "") == (neighbor.get("vrf") or "")
        and not (source and neighbor.get("sourceaddress") not in (None, "", source))
    )


def _selected(cluster: Store, selectors: list[Tree]) -> set[str]:
    nodes = {ref.name: at(tree, "metadata", "labels") for ref, tree in of_kind(cluster, "Node").items()}
    try:
        parsed = [selector(msgspec.convert(tree, LabelSelector), "") for tree in selectors]
    except ConfigError, msgspec.ValidationError:
        return set(nodes)
    return {name for name, labels in nodes.items() if any(selector.matches(labels) for selector in parsed)}
