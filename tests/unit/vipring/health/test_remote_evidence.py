"""The evidence that an owner is off its address's segment, and the node selector that the remedy suggests."""

import json
from ipaddress import ip_interface

import pytest

from speaker.status import ResponderStatus, SegmentStatus
from tests.unit.vipring.health.changes import (
    NO_TABLE,
    WEB,
    A,
    B,
    cluster,
    doctor,
    fields_of,
    owned,
    status,
)
from vipring.health.checks.remoteowners import check_remote_owners, remote_addresses
from vipring.health.inspection import Connection


def on(nodes, *addresses, heard=(), responder="responder"):
    """These nodes have one interface with these addresses, on which they hear the senders in `heard`."""
    networks = tuple(str(ip_interface(each).network) for each in addresses)
    segments = (SegmentStatus("eth0", addresses, heard),)
    return status(nodes, **{responder: ResponderStatus(7, ("eth0",), "valid", networks, segments=segments)})


HOME = on("n1", "198.19.1.11/24", heard=("198.19.1.12",)) | on("n2", "198.19.1.12/24", heard=("198.19.1.11",))
AWAY = on("n3", "198.19.2.13/24")
SITES = HOME | AWAY


def remote(*changes):
    return fields_of(remote_addresses(cluster(*changes)), "address", "failed")


def attempted(**fields):
    return doctor(connections=(Connection(service=WEB, address=A, owner="n3", **fields),))


def remedy(*changes, nodes=3):
    (found,) = check_remote_owners(cluster(SITES, owned(A, "n3"), *changes, nodes=nodes))
    return found.remedy


def excluding(*nodes, pool="pool default"):
    expression = f"{{key: kubernetes.io/hostname, operator: NotIn, values: {json.dumps(nodes)}}}"
    return f"add to the spec of each L2Advertisement of {pool}: `nodeSelectors: [{{matchExpressions: [{expression}]}}]`"


def test_nothing_is_known_of_a_segment_whose_only_speaker_lists_no_interfaces():
    only_n1 = on("n1", "198.19.1.11/24") | on("n2", "198.19.2.12/24") | AWAY
    assert remote(only_n1, owned(A, "n3")) == [(A, False)]
    assert remote(only_n1, owned(A, "n3"), status("n1", responder__segments=())) == []


def test_an_owner_that_is_heard_but_hears_nothing_is_remote():
    assert remote(SITES, on("n1", "198.19.1.11/24", heard=("198.19.2.13",)), owned(A, "n3")) == [(A, False)]


def test_an_ipv6_address_is_judged_by_what_the_ndp_responder_hears():
    address = "2001:2:0:1::80"
    home = on("n1", "2001:2:0:1::11/64", responder="ndp")
    deaf = on("n3", "2001:2:0:2::13/64", responder="ndp")
    assert remote(home, deaf, owned(address, "n3")) == [(address, False)]
    assert remote(home, owned(address, "n3")) == []


@pytest.mark.parametrize(
    ("fields", "failed"), [({}, True), ({"restricted": True}, False), ({"repeats": 3, "failures": 1}, False)]
)
def test_a_timeout_is_no_evidence_if_the_service_is_restricted_or_sometimes_answers(fields, failed):
    assert remote(SITES, owned(A, "n3"), attempted(outcome="timeout", **fields)) == [(A, failed)]


def test_an_owner_is_not_at_fault_if_no_node_of_the_subnet_is_a_candidate():
    assert remote(SITES, owned(A, "n3", ranking=("n3",)), attempted(outcome="unreachable")) == []


def test_a_candidate_in_one_of_two_overlapping_subnets_is_enough():
    overlapping = on("n1", "198.19.1.11/24") | on("n2", "198.19.1.12/25") | AWAY
    assert remote(overlapping, owned(A, "n3", ranking=("n3", "n2"))) == [(A, False)]


def test_each_pool_has_its_own_finding():
    known = cluster(SITES, owned(A, "n3", pool="shop"), owned(B, "n3", pool="office"))
    assert fields_of(check_remote_owners(known), "object", "remedy") == [
        (f"address {A}", excluding("n3", pool="pool shop")),
        (f"address {B}", excluding("n3", pool="pool office")),
    ]


def test_an_invalid_address_is_ignored():
    assert remedy(owned("no address", "n3")) == excluding("n3")


def test_without_a_table_the_remedy_names_no_pool():
    assert remedy(NO_TABLE) == excluding("n3", pool="the pool")


def test_the_selector_excludes_only_nodes_that_are_known_not_to_hear_the_segment():
    deaf = on("n4", "198.19.2.14/24")
    hearing = on("n5", "198.19.2.15/24", heard=("198.19.1.11",))
    unknown = status("n6", responder=ResponderStatus())
    assert remedy(deaf, hearing, unknown, nodes=6) == excluding("n3", "n4")


def test_only_subnets_of_the_excluded_nodes_need_a_pool_of_their_own():
    second_subnet = on("n1", "198.19.1.11/24", "198.19.3.11/24", heard=("198.19.1.12",))
    assert remedy(second_subnet, owned("198.19.3.1", "n1"), owned("198.19.2.1", "n3")) == (
        f"give the addresses in 198.19.2.0/24 a pool and an L2Advertisement of their own; then {excluding('n3')}"
    )


@pytest.mark.parametrize(("away", "key"), [(20, "kubernetes.io/hostname"), (21, "remote")])
def test_more_than_twenty_nodes_are_excluded_by_a_label(away, key):
    others = (on(f"n{each}", f"198.19.2.{each + 10}/24") for each in range(4, away + 3))
    assert f"[{{key: {key}, operator: NotIn," in remedy(*others, nodes=away + 2)


@pytest.mark.parametrize(("length", "key"), [(63, "kubernetes.io/hostname"), (64, "remote")])
def test_a_name_that_is_too_long_for_a_label_value_is_excluded_by_a_label(length, key):
    renamed = on("n4", "198.19.2.14/24") | {"speakers node=n4 node": "n" * length}
    assert f"[{{key: {key}, operator: NotIn," in remedy(renamed, nodes=4)
