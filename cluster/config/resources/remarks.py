"""Warnings about fields of a valid resource that are accepted, but are adjusted or have no effect."""

from collections.abc import Iterator, Mapping

from cluster.config.bfd import NO_ECHO_FUNCTION
from cluster.config.passwords import password_warning
from cluster.config.resources.checks import spec_of
from cluster.config.resources.kinds import BFD_PROFILE, PEER, Kind, Resource, Secret
from cluster.config.resources.peers import written_password
from cluster.config.resources.specs import PeerSpec


def warnings_for(kind: Kind, resource: Resource, secrets: Mapping[str, Secret]) -> Iterator[str]:
    """Yield a warning for each field that is adjusted or has no effect. The resource must have passed validation."""
    if kind is BFD_PROFILE and resource.spec.get("echoMode"):
        yield f"spec.echoMode: {NO_ECHO_FUNCTION}"
    if kind is not PEER:
        return
    spec = spec_of(resource, PeerSpec)
    if remark := password_warning(written_password(spec, secrets)):
        yield f"spec.{'password' if spec.password else 'passwordSecret'}: {remark}"
    if spec.interface and spec.ebgp_multi_hop:
        yield "spec.ebgpMultiHop: has no effect with interface"
    if spec.source_address and not spec.peer_address:
        yield "spec.sourceAddress: has no effect without peerAddress"
