"""Single fields that MetalLB accepts, in both generations of the configuration."""

import base64
import json

import pytest
import yaml

from cluster.config.configmap import parse_config
from cluster.config.passwords import differs_in_frr
from cluster.config.resources.kinds import KINDS
from cluster.config.resources.whole import read_resources
from cluster.errors import ConfigError
from tests.resources import (
    SECRET,
    SPELLINGS,
    UNNUMBERED,
    aliases,
    bfd,
    bgp,
    config,
    l2,
    manifest,
    peer,
    pool,
    secret,
)
from vipring.plan.convert import converted
from vipring.plan.objectfiles import load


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


def planned(*texts):
    """The verdict on files as `plan` reads them."""
    objects = load([("x.yaml", "".join(texts))])
    assert not objects.errors
    resources = {kind: {} for kind in KINDS.values()}
    for kind, resource, _ in objects.custom.resources.values():
        resources[kind][resource.metadata.name] = resource
    return read_resources(resources, {each.metadata.name: each for each in objects.custom.secrets.values()})


@pytest.mark.parametrize(("kind", "odd", "plain"), SPELLINGS)
def test_a_spelling_means_the_same_as_the_plain_one(kind, odd, plain):
    around = yaml.safe_dump_all([pool(name="z", addresses="198.18.9.0/24"), l2(name="z")])
    one, other = (planned(around, manifest(kind, spec)) for spec in (odd, plain))
    assert one.errors == other.errors == ()
    assert (one.found.pools, one.found.peers) == (other.found.pools, other.found.peers)


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ("localPref: 1.5", "must be a whole number"),
        ("localPref: .inf", "must be a whole number"),
        ("localPref: '1e+06'", "must be a whole number"),
        ("localPref: 1e+30", "must be at most"),
        ("peers: [y]", "must be text"),
        ("peers: [1e3]", "must be text"),
    ],
)
def test_plan_refuses_the_values_that_kubectl_sends_as_another_type(spec, words):
    (error,) = planned(manifest("BGPAdvertisement", spec)).errors
    assert words in error.text


def test_a_config_map_takes_numbers_as_helm_prints_them():
    found = in_config_map("peer-address: 198.18.0.1, peer-port: 1.179e+03")
    assert (type(found.peer_port), found.peer_port) == (int, 1179)
    with pytest.raises(ConfigError, match="whole number"):
        in_config_map("peer-address: 198.18.0.1, peer-port: 179.5")


def test_an_alias_may_have_colons():
    names = aliases("{name: 'site:east', value: '1:1'}, {name: '1:2:3', value: 'large:1:2:3'}")
    (found,) = config(pool(), names, bgp("communities: ['site:east', '1:2:3']")).pools[0].advertisements
    assert (found.communities, found.large_communities) == ({0x10001}, {(1, 2, 3)})


@pytest.mark.parametrize(
    ("written", "key", "remark"),
    [
        ("hunter2", "hunter2", None),
        ("hunter2 x", "hunter2 x", None),
        ("hunter2\n", "hunter2", "line break"),
        ("hunter2\r\n", "hunter2", "line break"),
        ("hunter2\r", "hunter2", "line break"),
        ("\nhunter2 \n\n", "hunter2", "line break"),
        ("hunter2 ", "hunter2 ", "the space"),
    ],
)
def test_a_line_break_is_no_part_of_a_password(written, key, remark):
    inline = f"password: {json.dumps(written)}"
    old = parse_config(f"peers: [{{my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1, {inline}}}]")
    stored = secret(password=base64.b64encode(written.encode()).decode())
    for found in (old, config(peer(inline)), config(stored, peer(SECRET))):
        assert found.peers[0].password == key
        assert [remark in each for each in found.remarks] == ([True] if remark else [])
        assert "hunter2" not in str(found.remarks)
    assert differs_in_frr(key) == (remark == "the space")


def test_base64_in_a_file_may_have_line_breaks():
    found = planned(yaml.safe_dump_all([secret(password="aHVudGVy\nMgo=\n"), peer(SECRET)])).found
    assert found.peers[0].password == "hunter2"


def test_fields_without_effect_get_a_remark():
    found = config(
        bfd("echoMode: true"), peer("ebgpMultiHop: true, sourceAddress: 198.18.0.2", base=UNNUMBERED)
    )
    assert sorted(each.partition(": has no effect")[0] for each in found.remarks) == [
        "BFDProfile a: spec.echoMode",
        "BGPPeer a: spec.ebgpMultiHop",
        "BGPPeer a: spec.sourceAddress",
    ]


@pytest.mark.parametrize(
    "head",
    [
        "apiVersion: metallb.io/v1beta1\nkind: MetalLB",
        "apiVersion: metallb.io/v1alpha1\nkind: MetalLB",
        "apiVersion: frrk8s.metallb.io/v1beta1\nkind: FRRConfiguration",
        "apiVersion: projectcalico.org/v3\nkind: BGPPeer",
        "apiVersion: example.org/v1\nkind: Nodes",
    ],
)
def test_kinds_of_other_programs_are_passed_over(head):
    objects = load([("x.yaml", f"{head}\nmetadata: {{name: a}}\nspec: {{logLevel: debug}}\n")])
    assert (objects.errors, objects.custom.resources) == ([], {})


def test_plan_refuses_a_label_that_the_api_server_refuses():
    (error,) = load([("x.yaml", yaml.safe_dump(pool(labels={"zone": "a b"})))]).errors
    assert "must be a label value" in error


@pytest.mark.parametrize(("more", "warnings"), [("", 0), ("password: hunter2", 1)])
def test_convert_warns_of_passwords(more, warnings):
    old = parse_config(f"peers: [{{my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1, {more}}}]")
    _, notes = converted(old, "metallb-system")
    assert sum("password of BGPPeer peer1" in each for each in notes) == len(notes) == warnings
    assert "hunter2" not in str(notes)
