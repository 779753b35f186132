"""How long the requests to a Service's Pods fail after a node's death."""

import pytest

from tests.unit.vipring.forecast.sketch import APP, installation, pod, told, topology
from vipring.forecast.pods import Pods
from vipring.forecast.steps import Steps
from vipring.health.snapshot import Snapshot


def risks(found, *, inside=False, **how):
    have = installation()
    return list(Pods(found, have, Steps(Snapshot(), found, have, ())).risks(APP, inside=inside, **how))


@pytest.mark.parametrize(
    ("eviction_s", "delay_s", "outage"),
    [(10, 0, "90s"), (11, 0, "7m"), (0, 10, "90s"), (0, 11, "7m"), (-5, 11, "7m")],
)
def test_a_replacement_takes_80_s_plus_the_eviction_and_the_probes_delay(eviction_s, delay_s, outage):
    assert told(risks(topology(pod("n1", eviction_s=eviction_s, delay_s=delay_s)))) == [
        f"{outage} singleNode n1"
    ]


def test_the_pod_that_is_replaced_first_ends_the_outage():
    (risk,) = risks(topology(pod("n1", pinned=True), pod("n1", eviction_s=10), pod("n1")))
    assert (risk.outage, risk.because) == ("90s", "all its Pods run there")


def test_a_port_is_down_until_one_of_its_own_pods_is_replaced():
    found = topology(pod("n1", lacks=("admin",)), pod("n1", pinned=True))
    assert told(risks(found)) == ["7m singleNode n1", "untilRepair notReplaced n1"]


@pytest.mark.parametrize(("local", "crowded"), [(True, "2s relay n1"), (False, "10s marked n1")])
def test_under_policy_local_the_relay_also_avoids_a_node_with_most_pods(local, crowded):
    found = topology(pod("n1"), pod("n1"), pod("n2"))
    assert told(risks(found, avoided=True, local=local)) == [crowded, crowded, "2s relay n2"]


@pytest.mark.parametrize(
    ("inside", "sticky", "expected"),
    [(False, False, "10s marked n1"), (True, False, "90s reset n1"), (False, True, "90s sticky n1")],
)
def test_the_grace_period_delays_only_proxies_and_sticky_sessions(inside, sticky, expected):
    found = topology(pod("n1", waits_for_grace=sticky), pod("n2"), grace_s=20)
    assert told(risks(found, inside=inside))[0] == expected
