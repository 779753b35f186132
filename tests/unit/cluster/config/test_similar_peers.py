"""Two peers that are written with a single different field, as BGPPeers or in the ConfigMap.

The difference reaches its own field of `Peer`, and no other. Two BGPPeers conflict unless it makes them two sessions.
tests/unit/speaker/bgp/test_similar_peers.py goes on from there.
"""

import json
from dataclasses import fields
from random import Random
from typing import NamedTuple

import pytest

from cluster.config.configmap import parse_config
from cluster.config.model import Peer
from cluster.config.resources.specs import PeerSpec
from cluster.config.schema import RawPeer
from tests.resources import bfd, pool, resource, secret, sources
from tests.seed import chosen_seed

CASES = 4


class Field(NamedTuple):
    reaches: set[str]
    """The fields of `Peer` that differ."""
    values: tuple
    """None leaves the field out."""
    in_config_map: str = ""


RACK_A = [{"matchLabels": {"rack": "a"}}]
FIELDS = {
    "peerAddress": Field({"peer_address"}, ("198.18.0.1", "198.18.0.2", "2001:2::1"), "peer-address"),
    "interface": Field({"interface"}, ("eth0", "eth1")),
    "peerPort": Field({"peer_port"}, (None, 1179, 2179), "peer-port"),
    "vrf": Field({"vrf"}, (None, "red", "blue")),
    "sourceAddress": Field({"source_address"}, (None, "198.18.0.11", "198.18.0.12"), "source-address"),
    "myASN": Field({"my_asn"}, (64512, 64513), "my-asn"),
    "localASN": Field({"local_asn"}, (None, 64600, 64601)),
    "peerASN": Field({"peer_asn"}, (64500, 64501), "peer-asn"),
    "dynamicASN": Field({"dynamic_asn"}, ("internal", "external")),
    "holdTime": Field({"hold_time_s"}, ("30s", "60s"), "hold-time"),
    "keepaliveTime": Field({"keepalive_time_s"}, (None, "5s", "6s"), "keepalive-time"),
    "connectTime": Field({"connect_time_s"}, (None, "3s", "4s")),
    "routerID": Field({"router_id"}, (None, "198.18.9.1", "198.18.9.2"), "router-id"),
    "nodeSelectors": Field({"node_selectors"}, (None, RACK_A), "node-selectors"),
    "password": Field({"password"}, (None, "first", "second"), "password"),
    "passwordSecret": Field({"password"}, (None, {"name": "s"})),
    "bfdProfile": Field({"bfd"}, (None, "slow", "fast"), "bfd-profile"),
    "enableGracefulRestart": Field({"graceful_restart", "explicit_graceful_restart"}, (True, False)),
    "ebgpMultiHop": Field({"multihop"}, (None, True), "ebgp-multihop"),
    "dualStackAddressFamily": Field({"both_families"}, (None, True)),
    "disableMP": Field(set(), (None, True)),
}
OF_THE_PLACE = {"peerAddress", "interface", "peerPort", "vrf", "sourceAddress"}
"""The fields by which two BGPPeers are two sessions."""
REPLACES = {
    "interface": ["peerAddress"],
    "dynamicASN": ["peerASN", "localASN"],
    "passwordSecret": ["password"],
}
"""The fields that are written in place of others."""
OTHER_OBJECTS = [
    pool(),
    bfd("detectMultiplier: 5", "slow"),
    bfd("detectMultiplier: 2", "fast"),
    secret(password="YQ=="),
]


def similar_specs(name):
    """Yield random pairs of valid specs that differ only in the field `name`."""
    rng = Random(chosen_seed())
    others = [other for other in FIELDS if other not in (*REPLACES, *REPLACES.get(name, ()))]
    for _ in range(CASES):
        spec = {other: rng.choice(FIELDS[other].values) for other in others}
        first, second = rng.sample(FIELDS[name].values, 2)
        yield written(spec | {name: first}), written(spec | {name: second})


def written(spec):
    return {name: value for name, value in spec.items() if value is not None}


def bgp_peer(name, spec):
    return resource("BGPPeer", name, "") | {"spec": spec}


def differing_fields(first, second):
    return {field.name for field in fields(Peer) if getattr(first, field.name) != getattr(second, field.name)}


def test_the_table_has_every_field():
    assert FIELDS.keys() == set(PeerSpec.__struct_encode_fields__)
    assert {field.in_config_map for field in FIELDS.values()} == {"", *RawPeer.__struct_encode_fields__}


@pytest.mark.parametrize("name", FIELDS)
def test_an_edit_of_a_bgp_peer_changes_its_own_field_and_no_other(name):
    for first, second in similar_specs(name):
        made = sources(*OTHER_OBJECTS, bgp_peer("a", first))
        before = made.update_reading().found
        sources(bgp_peer("a", second), into=made)
        after = made.update_reading().found

        assert differing_fields(*before.peers, *after.peers) == FIELDS[name].reaches, (first, second)
        assert (before == after) == (not FIELDS[name].reaches), "a speaker applies only what differs"


@pytest.mark.parametrize("name", FIELDS)
def test_two_bgp_peers_conflict_unless_they_are_at_different_places(name):
    for first, second in similar_specs(name):
        verdict = sources(*OTHER_OBJECTS, bgp_peer("a", first), bgp_peer("b", second)).validate_resources()
        if name in OF_THE_PLACE:
            assert not verdict.errors
            assert differing_fields(*verdict.found.peers) == {"name", *FIELDS[name].reaches}
        else:
            assert sorted(error.name for error in verdict.errors) == ["a", "b"]
            assert all("names the same router as" in error.text for error in verdict.errors)


def config_map_entry(spec):
    entry = {FIELDS[name].in_config_map: value for name, value in spec.items() if FIELDS[name].in_config_map}
    if "node-selectors" in entry:
        entry["node-selectors"] = [{"match-labels": {"rack": "a"}}]
    return entry


@pytest.mark.parametrize("name", [name for name in FIELDS if FIELDS[name].in_config_map])
def test_two_peers_of_a_config_map_differ_in_that_field_and_no_other(name):
    profiles = [{"name": "slow", "detect-multiplier": 5}, {"name": "fast", "detect-multiplier": 2}]
    for specs in similar_specs(name):
        text = json.dumps({"peers": [config_map_entry(spec) for spec in specs], "bfd-profiles": profiles})
        assert differing_fields(*parse_config(text).peers) == FIELDS[name].reaches, text
