"""How a case counts open connections: a hang apart from a reset, and which hangs break a promise."""

from types import SimpleNamespace

import pytest

from chaos.instruments.traffic_figures import Connection, Request, TrafficRecord
from chaos.relay import cases, interruptions, nodes, spread
from chaos.relay.play import Result, _count, broken_promises
from chaos.relay.site import CLUSTER, LOCAL

CASES = cases.CASES | spread.CASES


def played(name, *connections):
    """The figures and the broken promises after the node `dead` lost power.

    A connection is its node, its Pod's, and its error.
    """
    site = SimpleNamespace(exited=(), node_of=lambda pod: pod, carrier=lambda peer, _: peer)
    every = [*connections, *[("alive", "alive", "")] * 10]
    record = TrafficRecord(
        connections=[Connection(0, True, pod, via, 0.0, error) for via, pod, error in every]
    )
    figures = _count(site, ("connections", CLUSTER), record, 0.0, {"dead"})
    return figures, broken_promises(CASES[name], Result(name, "", 0.0, 0.0, True, (figures,)), recovery_s=1.0)


@pytest.mark.parametrize("name", ["owner-dies", "owner-dies-no-api", "spread-owner-dies"])
def test_no_connection_may_hang_after_the_owners_death(name):
    reset = ("dead", "alive", "ECONNRESET")
    hung = ("alive", "dead", "timeout")
    figures, broken = played(name, reset, reset)
    assert (figures.reset, figures.hung, broken) == (2, 0, [])
    figures, (line,) = played(name, reset, reset, hung)
    assert (figures.reset, figures.hung) == (2, 1)
    assert "2 were reset and 1 hung" in line


@pytest.mark.parametrize(
    ("busy", "ended", "reset", "kept"),
    [(False, 5.5, 1, True), (True, 7.5, 1, False), (False, 7.5, 1, False), (False, 8.1, 0, False)],
)
def test_a_reset_must_come_in_time_and_an_idle_client_must_not_have_asked_for_it(busy, ended, reset, kept):
    site = SimpleNamespace(exited=(), node_of=lambda pod: pod, carrier=lambda peer, _: peer)
    record = TrafficRecord(connections=[Connection(0, busy, "dead", "dead", 0.0, "ECONNRESET", 100 + ended)])
    figures = _count(site, ("connections", CLUSTER), record, 100.0, {"dead"}, idle_until=108.0)
    assert (figures.reset, figures.last_reset_s) == (reset, pytest.approx(ended * reset))
    result = Result("power-cut", "", 0.0, 0.0, True, (figures,))
    assert (not broken_promises(interruptions.CASES[result.case], result, recovery_s=1.0)) == kept


def test_other_hangs_are_counted_without_a_promise():
    figures, broken = played("other-dies", ("alive", "dead", "timeout"))
    assert (figures.reset, figures.hung, broken) == (0, 1, [])


@pytest.mark.parametrize(
    ("service", "unready", "failed", "kept"),
    [
        (LOCAL, {"owner"}, 43, True),
        (LOCAL, {"owner"}, 101, False),
        (LOCAL, {"other"}, 1, False),
        (CLUSTER, {"owner"}, 1, False),
        (CLUSTER, {"owner", "other"}, 43, True),
        (CLUSTER, set(), 0, True),
    ],
)
def test_requests_may_fail_only_where_a_kubelet_has_withdrawn_their_pods(service, unready, failed, kept):
    site = SimpleNamespace(unready=unready, owner="owner", up=["owner", "other"])
    requests = [Request(number, number / 50, 0, "", "timeout" * (number < failed)) for number in range(200)]
    figures = _count(site, ("requests", service), TrafficRecord(requests=requests), 0.0, ())
    result = Result("restart-kubelet", "", 0.0, 0.0, False, (figures,))
    assert figures.failed == failed
    assert (not broken_promises(nodes.CASES[result.case], result, recovery_s=1.0)) == kept
