"""When the speakers of a large cluster list their Nodes again, in virtual time."""

import random
from collections import Counter
from functools import cache

import pytest

from cluster.api.relisting import SMALL_CLUSTER
from cluster.api.watch import LONGEST_PAUSE_S, ListWatch, OpenWatch, RequestPage, Trouble
from cluster.api.wire import Page
from cluster.errors import ApiError, UnreachableError
from cluster.objects import Node, ObjectMeta

DOWN = UnreachableError("refused")
GONE = ApiError(410, "Expired", "too old")
SEEDS = range(100)


@cache
def nodes(count):
    return Page([Node(ObjectMeta(f"n{number}")) for number in range(count)], "1000")


def listed_at(seed, count, outages, *, per_node=True):
    """A watch breaks at time 0, and its version has expired. Returns the time of the list that follows."""
    core = ListWatch(Node, rng=random.Random(seed), per_node=per_node)
    core.start()
    assert not core.take_outputs()[0].version_only, "the first list must not wait"
    core.receive_page(nodes(count), -100.0)
    core.watch_opened(-100.0)
    core.take_outputs()
    now = 0.0
    core.request_failed(DOWN, now)
    while True:
        down = any(start <= now < end for start, end in outages)
        match [each for each in core.take_outputs() if not isinstance(each, Trouble)]:
            case []:
                if not down:
                    core.server_returned(now)
                now = core.next_deadline()
                core.handle_timer(now)
            case _ if down:
                core.request_failed(DOWN, now)
            case [OpenWatch()]:
                core.request_failed(GONE, now, expired=True)
            case [RequestPage(version_only=True)]:
                core.receive_page(nodes(0), now)
            case _:
                core.receive_page(nodes(count), now)
                assert [*map(type, core.take_outputs())] == [OpenWatch], "unchanged objects are no news"
                return now


@pytest.mark.parametrize(
    "outages", [[(0, 0)], [(0, 3)], [(0, 600)], [(0, 3), (10, 600)]], ids=["410", "short", "long", "twice"]
)
def test_the_lists_of_1000_nodes_are_spread_from_the_servers_return(outages):
    back = outages[-1][1]
    delays = [at - back for seed in SEEDS if (at := listed_at(seed, 1000, outages)) >= back]
    assert min(delays) + 30 < max(delays) <= LONGEST_PAUSE_S + 40
    assert max(Counter(delay // 5 for delay in delays).values()) < len(SEEDS) / 4


@pytest.mark.parametrize("outage_s", [0, 3, 600])
def test_small_clusters_and_other_kinds_do_not_wait_longer(outage_s):
    outages = [(0, outage_s)]
    for seed in SEEDS[:10]:
        usual = listed_at(seed, 3, outages, per_node=False)
        assert listed_at(seed, SMALL_CLUSTER, outages) == usual
        assert listed_at(seed, 1000, outages, per_node=False) == usual
