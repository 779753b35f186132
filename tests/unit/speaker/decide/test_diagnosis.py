"""What is said of a Service that has an owner all the same."""

from ipaddress import ip_network

from cluster.config.model import Config, Layer2Advertisement, Pool
from cluster.config.selectors import Selector
from cluster.objects import Node, ObjectMeta
from tests.unit.speaker.builders import piece, service
from tests.unit.speaker.decide.builders import decider_with_service


def test_who_shares_an_announced_address_and_has_no_endpoint_is_told_so() -> None:
    made = decider_with_service()
    made.set_service(service("none", "198.18.1.1"))
    made.take(2.0)
    found = made.diagnose("default/none")
    assert (found.problem, found.notes) == (
        None,
        ("its address is announced for default/web, but it has itself no ready endpoint (0 known)",),
    )
    assert made.diagnose("default/web").notes == ()
    made.set_slice(piece("none", "node-b"))
    made.take(3.0)
    assert made.diagnose("default/none").notes == ()


def test_policy_local_with_pods_only_on_nodes_that_no_advertisement_selects() -> None:
    made = decider_with_service()
    only_edge = Layer2Advertisement(node_selectors=(Selector(match_labels=(("edge", "yes"),)),))
    pool = Pool("lan", networks=(ip_network("198.18.1.0/24"),), advertisements=(only_edge,))
    made.set_node(Node(metadata=ObjectMeta(name="node-a", labels={"edge": "yes"})))
    made.set_config(Config(pools=(pool,), source="resources"))
    made.set_service(service("local", "198.18.1.9", policy="Local"))
    made.set_slice(piece("local", "node-b"))
    made.take(2.0)
    assert (
        "nodeSelectors select no node of its Pods (its Pods are on node-b)"
        in made.diagnose("default/local").why
    )
    made.set_slice(piece("local", "node-a", "node-b"))
    made.take(3.0)
    assert made.diagnose("default/local").why == ""
