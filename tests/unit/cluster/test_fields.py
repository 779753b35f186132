"""Single fields that MetalLB accepts, in both generations of the configuration."""

import pytest

from cluster.config.configmap import parse_config
from tests.resources import bfd, config, peer


def in_config_map(fields, more=""):
    (found,) = parse_config(f"peers: [{{my-asn: 64512, peer-asn: 64500, {fields}}}]\n{more}").peers
    return found


def test_a_bfd_profile_accepts_any_ttl_by_default():
    old = in_config_map("peer-address: 198.18.0.1, bfd-profile: a", "bfd-profiles: [{name: a}]")
    (new,) = config(bfd(), peer("bfdProfile: a")).peers
    assert old.bfd.minimum_ttl == new.bfd.minimum_ttl == 1


@pytest.mark.parametrize(("address", "zone"), [("fe80::1", None), ("fe80::1%eth0", "eth0")])
def test_a_link_local_peer_keeps_its_zone(address, zone):
    (new,) = config(peer(f"peerAddress: '{address}'")).peers
    assert in_config_map(f"peer-address: '{address}'").peer_address.scope_id == zone
    assert new.peer_address.scope_id == zone


def test_one_link_local_address_on_two_links_is_two_routers():
    assert len(config(*(peer(f"peerAddress: 'fe80::1%{name}'", name) for name in "ab")).peers) == 2
