"""What the finding ControllerAbsent advises."""

import pytest
from msgspec.structs import replace

from tests.clusters import Cluster, snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import ago, findings
from vipring.health.snapshot import Controller


def advice(*pods):
    known = snapshot()
    nodes = tuple(replace(each, ready="Unknown") if each.name == "n2" else each for each in known.nodes)
    controllers = tuple(Controller(pod=pod, silence="refused") for pod in pods)
    found = findings(replace(known, nodes=nodes, controllers=controllers))
    return next(each.remedy for each in found if each.id == "ControllerAbsent")


LOST = replace(Cluster().pod("controller", "n2"), ready=False, terminating=True, deleted=ago(600))


@recorded
def test_a_pod_on_a_node_that_is_down_is_to_be_deleted() -> None:
    assert advice(LOST).endswith(f"`kubectl delete pod --force -n metallb-system {LOST.name}`")


@recorded
def test_a_pod_that_fails_on_a_live_node_comes_first() -> None:
    failing = replace(Cluster().pod("controller", "n1"), ready=False, waiting="ImagePullBackOff")
    assert advice(LOST, failing).startswith(
        f"Set the container's image (now {failing.image}) to one that node n1"
    )


@recorded
@pytest.mark.parametrize(
    ("fault", "command"),
    [
        ({"waiting": "CrashLoopBackOff"}, "`kubectl logs -n metallb-system controller-n1 --previous`"),
        ({"scheduled": False, "phase": "Pending"}, "`kubectl describe pod -n metallb-system controller-n1`"),
    ],
    ids=["crashing", "unscheduled"],
)
def test_the_ports_of_the_node_are_not_blamed_because_a_controller_needs_none(fault, command) -> None:
    remedy = advice(replace(Cluster().pod("controller", "n1"), ready=False, **fault))
    assert command in remedy
    assert "7946" not in remedy
