"""Beside kube-proxy's IPVS mode, the rules get only the entries of the second chance."""

import pytest

from announcer.relay.messages import ClientList, InGrace, NextHop, Origin, OwnNumber, Segment, ServiceAddress
from speaker.relay.diagnostics import status
from tests.unit.speaker.relay.common import ALL, GRACE_S, VIP, VIP6, members
from tests.unit.speaker.relay.simulated import Cluster

SECOND_CHANCE = {ClientList, Segment, ServiceAddress, NextHop, Origin, OwnNumber}


def started(**options):
    cluster = Cluster(4)
    cluster.set_service("web", VIP, VIP6, on=ALL, **options)
    cluster.start(*ALL)
    return cluster


def set_ipvs(cluster, *versions):
    for each in cluster.running():
        each.core.set_connection_relaying_only(frozenset(versions), cluster.now)


def kinds(machine):
    return set(map(type, machine.kernel.entries.values()))


@pytest.mark.parametrize("policy", ["Cluster", "Local"])
def test_a_spread_service_gets_the_entries_of_any_other(policy):
    plain, spread = (started(policy=policy, spread=each) for each in (False, True))
    for cluster in (plain, spread):
        set_ipvs(cluster, 4, 6)
        cluster.run(3)
    for name in ALL:
        assert spread[name].kernel.entries == plain[name].kernel.entries
        assert set(spread.path(VIP, name)) == set(ALL)
    assert status.of_shares(spread["n1"].core, VIP, "why") == ({}, "why")


def test_a_death_brings_a_grace_period_but_no_endpoint_is_avoided_or_probed():
    cluster = started()
    set_ipvs(cluster, 4, 6)
    cluster.run(3)
    owner, victim, *_ = members(cluster)
    cluster.power_off(victim)
    cluster.run(GRACE_S - 0.1)
    assert VIP.packed in cluster[owner].kernel.keys(InGrace)
    assert kinds(cluster[owner]) <= {*SECOND_CHANCE, InGrace}
    cluster.run(1)
    assert kinds(cluster[owner]) <= SECOND_CHANCE
    assert set(cluster.path(VIP, owner)) == set(ALL) - {victim}
    assert status.of_address(cluster[owner].core, VIP).avoided == {}
    assert (cluster[owner].kernel.deleted_flows, cluster.probes["SYN"]) == ([], 0)


def test_a_change_of_mode_takes_effect_without_a_restart():
    cluster = started(spread=True)
    cluster.run(3)
    cluster.power_off("n4")
    cluster.run(GRACE_S + 1)
    before = kinds(cluster["n1"])
    assert cluster["n1"].kernel.avoided
    assert cluster["n1"].core.shares(VIP)
    set_ipvs(cluster, 4, 6)
    cluster.run(1)
    assert kinds(cluster["n1"]) <= SECOND_CHANCE
    set_ipvs(cluster)
    cluster.run(GRACE_S + 1)
    assert kinds(cluster["n1"]) == before
