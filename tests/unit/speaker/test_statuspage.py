"""The short forms of /status agree with the full one."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import ip_address

from cluster.config.model import Peer
from speaker.state import SpeakerState, StatusPage
from speaker.status import BRIEF, RANKED, TABLE, DoubtStatus, SpeakerStatus
from tests.unit.speaker.builders import CONFIG, node, piece, pod, service, view
from tests.unit.speaker.test_state import MEMBERS, state

NODES = [f"n{number}" for number in range(1, 7)]


def busy() -> SpeakerState:
    """Six nodes, and Services on layer 2 and BGP: with both policies, without endpoints, and without an address."""
    made = replace(
        state(), members=lambda: MEMBERS | {"n3": view("n3", "198.18.0.13")}, doubts=lambda: {"n3": 4.0}
    )
    decider = made.decider
    decider.set_config(replace(CONFIG, peers=(Peer(64512, 64513, ip_address("198.18.0.1")),)))
    for name in NODES:
        decider.set_node(node(name))
    decider.set_members(NODES, "joined")
    for number in range(2, 42):
        name, policy = f"web-{number}", "Local" if number % 3 else "Cluster"
        decider.set_service(service(name, f"198.18.{1 + number % 2}.{number}", policy=policy))
        decider.set_slice(piece(name, *NODES[: number % 7]))
    decider.set_service(service("pending"))
    decider.set_service(service("inside", kind="ClusterIP"))
    while decider.pending:
        decider.take(2.0)
    return made


def answer(of: SpeakerState, not_ready: str | None = None, **params: str) -> SpeakerStatus:
    page = StatusPage(of, params)
    for _ in page.fill():
        pass
    return page.document(not_ready, 9.0)


def test_the_brief_view_has_only_what_this_speaker_alone_knows() -> None:
    made = busy()
    made.peers.set_pod(pod("speaker-x", "n5", "198.18.0.15"))
    full, brief = answer(made), answer(made, "leaving", view=BRIEF, service="/")
    own = [(vip.address, vip.ranking[:RANKED]) for vip in full.vips if vip.owner == "n1" or vip.announcing]
    assert [(vip.address, vip.ranking) for vip in brief.vips] == own
    assert 0 < len(own) < len(full.vips)
    assert (brief.routes, brief.addresses, brief.service) == ((), (), None)
    assert [member.name for member in brief.ring.members] == ["n1", "n2"]
    assert (brief.ring.alive, brief.ring.missing, brief.ring.doubts) == (
        2,
        ("n5",),
        (DoubtStatus("n3", "wall-4"),),
    )
    assert (brief.ready, brief.not_ready, brief.now) == (False, "leaving", "wall-9")


def test_the_table_has_the_owners_routes_and_problems_of_the_full_form() -> None:
    made = busy()
    full, table = answer(made), answer(made, view=TABLE)
    assert table.ring == full.ring
    assert {row.address: row.owner for row in table.addresses if row.elected} == {
        vip.address: vip.owner for vip in full.vips
    }
    routed = {row.address: (row.nodes, row.node_count) for row in table.addresses if row.routed}
    assert routed == {route.address: (route.nodes[:RANKED], len(route.nodes)) for route in full.routes}
    assert {0, 1, 6} <= {count for _, count in routed.values()}
    diagnoses = [answer(made, service=key).service for key in sorted(made.decider.services)]
    assert list(table.unserved) == [
        each for each in diagnoses if each.problem not in (None, "notLoadBalancer")
    ]
    assert {each.problem for each in table.unserved} == {"noIPAllocated", "noReadyEndpoint"}


def test_an_unknown_view_gives_the_full_form() -> None:
    made = busy()
    assert answer(made, view="other") == answer(made)
