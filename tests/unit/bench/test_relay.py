"""How bench.relay judges its figures."""

import json

import pytest

from bench import relay, relay_sync, relay_traffic
from bench.pages import cost
from bench.relay_traffic import CONTROL, DEFAULT, NO_LISTS, OFF, SPREAD
from chaos.results import to_json

pytestmark = pytest.mark.slow(seconds=1)


def row(case, factors):
    """The machine's speed changes between the rounds, and other load hits one turn."""
    sides = dict.fromkeys((OFF, DEFAULT, NO_LISTS, SPREAD, CONTROL), 1.0) | factors
    rounds = [{side: us * factor for side, factor in sides.items()} for us in (100, 150, 90, 200, 120)]
    rounds[0][OFF] *= 3
    return relay_traffic.Row.of(case, rounds)


def sync(on_s=0.1, *, full=False, named=(), connections=666):
    lists = (relay_sync.ClientList(("shop",), 666, 666, full),)
    nodes = (
        relay_sync.Node("n1", (0.1, 0.1, 0.9), (on_s, on_s, 0.1), lists),
        relay_sync.Node("n2", (0.1,) * 3, (0.1,) * 3, ()),
    )
    return relay_sync.Facts(connections, nodes, named)


def failed(part):
    return [limit.what for limit in part.limits() if limit.failed]


@pytest.mark.parametrize(
    ("case", "factors", "broken"),
    [
        ("Local, new connection", {DEFAULT: 1.21, NO_LISTS: 1.09, SPREAD: 1.79}, None),
        ("Local, new connection", {SPREAD: 1.81}, "spread"),
        ("Local, new connection", {DEFAULT: 1.23}, "default"),
        ("Local, new connection", {NO_LISTS: 1.11}, "no lists"),
        ("Pod to Pod, keep-alive request", {DEFAULT: 1.07}, None),
        ("Pod to Pod, keep-alive request", {DEFAULT: 1.09}, "default"),
        ("Pod to Pod, new connection", {DEFAULT: 1.09}, "default"),
        ("Pod to Pod, new connection", {CONTROL: 0.95}, "control"),
        ("Cluster, new connection", {DEFAULT: 1.5, CONTROL: 0.95}, None),
    ],
)
def test_added_time_is_judged_although_the_machines_speed_drifts(case, factors, broken) -> None:
    assert [broken in what for what in failed(row(case, factors))] == [True] * bool(broken)


def test_only_a_full_list_may_lack_connections() -> None:
    assert failed(sync(connections=667)) == ["unlisted connections, although no list is full"]
    assert failed(sync(connections=667, full=True, named=("shop",))) == []


def test_one_late_node_breaks_the_limit() -> None:
    assert [failed(sync(on_s)) for on_s in (0.29, 0.31)] == [[], ["kube-proxy is later on n1"]]


def test_a_full_list_must_be_named() -> None:
    assert [len(failed(sync(full=True, named=named))) for named in (("shop",), ("chat",), ())] == [0, 1, 1]


def test_the_page_shows_the_figures_and_a_broken_limit() -> None:
    traffic = (row("Local, new connection", {DEFAULT: 1.25}),)
    facts = relay.Facts("0123456", 0.0, "1.34.3", "nftables", traffic, sync(full=True, named=("shop",)))
    text = "\n".join(cost.traffic({"version": "9.9", **json.loads(to_json(facts))}))
    assert "| Local, new connection | 5 | 150 | +25.0 (+25) |" in text
    assert "the reporter off" in text
    assert "Local, new connection, default: CPU time added: 25 %, at most 22" in text


def test_only_one_lab_lacks_the_client_lists() -> None:
    without = [side for side, one in relay.SIDES.items() if "--reset-idle-clients=false" in one.speaker_flags]
    assert without == [NO_LISTS]
