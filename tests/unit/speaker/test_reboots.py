"""The count of recent reboots."""

import itertools

import msgspec

from cluster.objects import Node
from speaker.reboots import WINDOW_S, Reboots


def see(reboots, name, *boots):
    """The Node has these boot IDs, one a second."""
    trees = ({"metadata": {"name": name}, "status": {"nodeInfo": {"bootID": each}}} for each in boots)
    nodes = [None, *(msgspec.convert(tree, Node) for tree in trees)]
    for now, (old, new) in enumerate(itertools.pairwise(nodes)):
        reboots.set_node(old, new, now)


def test_reboots_count_by_node_until_they_are_old():
    reboots = Reboots()
    see(reboots, "n1", "a", "b", "c", "d")
    see(reboots, "n2", "a", "b", "c")
    assert reboots.repeated(3) == {"n1": 3, "n2": 2}
    assert reboots.repeated(1 + WINDOW_S) == {"n1": 2}


def test_a_registration_or_another_change_is_no_reboot():
    reboots = Reboots()
    see(reboots, "n1", "", "a", "a", "", "a", "b")
    assert reboots.repeated(9) == {}
