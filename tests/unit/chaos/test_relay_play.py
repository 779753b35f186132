"""How a case counts open connections: a hang apart from a reset, and which hangs break a promise."""

from types import SimpleNamespace

import pytest

from chaos.instruments.traffic_figures import Connection, TrafficRecord
from chaos.relay import cases, spread
from chaos.relay.play import Result, _count, broken_promises
from chaos.relay.site import CLUSTER, Variant

CASES = cases.CASES | spread.CASES


def played(name, *connections, announce="layer2"):
    """The figures and the broken promises after the node `dead` lost power. A connection is its node, its Pod's, and its error."""
    site = SimpleNamespace(
        variant=Variant(announce=announce), exited=(), node_of=lambda pod: pod, carrier=lambda peer, _: peer
    )
    every = [*connections, *[("alive", "alive", "")] * 10]
    record = TrafficRecord(
        connections=[Connection(0, True, pod, via, 0.0, error) for via, pod, error in every]
    )
    figures = _count(site, CASES[name], ("connections", CLUSTER), record, 0.0, {"dead"})
    return figures, broken_promises(CASES[name], Result(name, "", 0.0, 0.0, True, (figures,)), recovery_s=1.0)


@pytest.mark.parametrize("name", ["owner-dies", "owner-dies-no-api", "spread-owner-dies"])
def test_a_dead_owners_connection_must_be_reset(name):
    reset, hung = ("dead", "alive", "ECONNRESET"), ("dead", "alive", "timeout")
    figures, broken = played(name, reset, reset)
    assert (figures.reset, figures.hung, broken) == (2, 0, [])
    figures, (line,) = played(name, reset, reset, hung)
    assert (figures.reset, figures.hung) == (2, 1)
    assert "2 were reset and 1 hung, 1 of the dead owner's got no reset within 10 s" in line


@pytest.mark.parametrize(
    ("name", "via", "announce"),
    [
        ("other-dies", "alive", "layer2"),
        ("spread-owner-dies", "alive", "layer2"),
        ("owner-dies", "dead", "bgp"),
        ("spread-standby-dies", "dead", "next-hops"),
    ],
)
def test_other_hangs_are_counted_without_a_promise(name, via, announce):
    figures, broken = played(name, (via, "dead", "timeout"), announce=announce)
    assert (figures.reset, figures.hung, broken) == (0, 1, [])
