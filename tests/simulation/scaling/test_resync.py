"""A speaker that follows the ring's events reads all members again when the events are not enough."""

import anyio

from gossip.outputs import MemberJoined
from tests.resources import config, l2, pool
from tests.simulation.controller.clock import run_virtually
from tests.simulation.scaling.large import member, running

NODES = ["n0", "n1", "n2", "n3"]
CONFIG = config(pool(name="lan", addresses="198.18.1.0/24"), l2())


def test_members_that_joined_before_the_first_lists_get_no_share_while_ineligible():
    async def play():
        async with running([]) as cluster:
            await anyio.sleep(35)
            for name in NODES[1:]:
                cluster.ring.emit(MemberJoined(member(name, eligible=name == "n3")))
            await anyio.sleep(2)
            for name in NODES:
                cluster.set_node(name)
                cluster.set_pod(name)
            cluster.set_service("web", "198.18.1.3", NODES, spread=True)
            cluster.set_config(CONFIG)
            await anyio.sleep(20)
            state = cluster.speaker.state
            shares, _ = state.announcers[-1].shares(*state.decider.in_use())
            assert shares["eth0"].keys() == {"n0", "n3"}

    run_virtually(play)


def test_a_lost_event_at_the_end_of_a_burst_is_made_up_for():
    async def play():
        async with running(NODES) as cluster:
            cluster.set_config(CONFIG)
            await anyio.sleep(10)
            cluster.leave("n2")
            cluster.leave("n3")
            # The first event has gone to the waiting listener, so this drops the second.
            cluster.ring.events.receive_nowait()
            cluster.ring.counters.events_lost += 1
            await anyio.sleep(1)
            assert cluster.speaker.state.decider.eligible_nodes() == {"n0", "n1"}

    run_virtually(play)
