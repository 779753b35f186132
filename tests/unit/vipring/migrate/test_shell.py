"""Which speakers a move asks after each node, and what it expects of them."""

from types import SimpleNamespace

import anyio
import pytest

from tests.unit.vipring.migrate.announcing import BGP, PEER, VIP, WORKING, planned, speaker
from vipring.migrate import shell
from vipring.migrate.announcements import Baseline, Item, baseline_of
from vipring.migrate.errors import MigrateError
from vipring.migrate.steps import Delete, Move, Pods, Ready, Step

MANY = [f"n{number}" for number in range(1, 21)]


@pytest.fixture
def take(monkeypatch):
    """Takes a move over `nodes`. `report` and `plan` get the number of replaced nodes. Returns who was asked."""

    def run(nodes, baseline, report, plan=None):
        replaced = []
        asked = []

        async def reports(pods, _):
            found = [pod["spec"]["nodeName"] for pod in pods]
            asked.extend(found)
            return {node: report(node, len(replaced)) for node in found}

        async def addresses():
            return {}

        class Cluster(shell.Cluster):
            async def _act(self, action):
                if isinstance(action, Delete):
                    replaced.append(action.ref)
                return ""

            async def _check_ready(self, wanted):
                return ""

            async def _trees(self, pods):
                return [{"spec": {"nodeName": node}} for node in (replaced if pods else nodes)]

            async def _plan(self, pods):
                return plan(len(replaced)) if plan else SimpleNamespace(refused=True)

        monkeypatch.setattr(shell, "Survey", lambda *_: SimpleNamespace(reports=reports, addresses=addresses))
        for name in ("STEADY_S", "_REPLAN_S"):
            monkeypatch.setattr(shell, name, 0)
        steps = [Step(node, [Delete(node), Ready(Pods("lb", "new", node))]) for node in nodes]
        anyio.run(Cluster(None, "lb", -1, print).take, Move(steps=steps, baseline=baseline), [])
        return asked

    return run


def test_an_address_is_expected_again_after_a_gap_in_its_endpoints(take):
    def plan(turn):
        return planned(BGP, PEER, endpoints=() if turn == 1 else ("n1",))

    with pytest.raises(MigrateError, match=f"does not announce {VIP}"):
        take(list(WORKING), baseline_of(plan(0), WORKING), lambda *_: speaker(up=True, ours=True), plan)


ROUTES = Baseline(frozenset(Item("bgp", node, f"{VIP}/32") for node in MANY))


def test_a_move_reads_each_speaker_a_few_times(take):
    assert len(take(MANY, ROUTES, lambda *_: speaker("bgp"))) <= 4 * len(MANY)


@pytest.mark.parametrize(("node", "noticed"), [("n1", 10), ("n9", 10), ("n5", 20)])
def test_a_node_that_loses_its_route_later_stops_the_move(take, node, noticed):
    turns = []

    def report(asked, turn):
        turns.append(turn)
        return speaker() if asked == node and turn >= 10 else speaker("bgp")

    with pytest.raises(MigrateError, match=f"{node} does not announce"):
        take(MANY, ROUTES, report)
    assert turns[-1] == noticed


def test_any_node_may_answer_on_layer_2_but_one_must(take):
    baseline = Baseline(frozenset({Item("layer2", "n20", VIP)}))
    take(MANY, baseline, lambda node, _: speaker("layer2") if node == "n7" else speaker())
    with pytest.raises(MigrateError, match="nobody announces"):
        take(
            MANY, baseline, lambda node, turn: speaker("layer2") if node == "n20" and turn != 3 else speaker()
        )
