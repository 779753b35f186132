"""Who may own addresses, whom to join, and how often to complain."""

from ipaddress import IPv4Network, IPv6Network

import pytest

from cluster.address import Network
from cluster.objects import Node, NodeCondition, NodeStatus, ObjectMeta
from gossip.member import MemberState
from speaker.ring.members import PeerComplaints, SpeakerPods, candidates
from tests.unit.speaker.builders import our_meta, pod, view

LOST = (IPv4Network("198.18.1.0/24"),)
IPV6 = (IPv6Network("::/0"),)


@pytest.mark.parametrize(
    ("state", "meta", "lost"),
    [
        (MemberState.ALIVE, our_meta(), ()),
        (MemberState.SUSPECT, our_meta(), ()),
        (MemberState.DEAD, our_meta(), None),
        (MemberState.LEFT, our_meta(), None),
        (MemberState.ALIVE, our_meta(eligible=False), None),
        (MemberState.ALIVE, our_meta(eligible=False, lost=LOST), None),
        (MemberState.DEAD, our_meta(lost=LOST), None),
        (MemberState.ALIVE, our_meta(lost=LOST), LOST),
        (MemberState.ALIVE, our_meta(lost=IPV6), IPV6),
        (MemberState.ALIVE, b"", ()),
        (MemberState.ALIVE, b"\xff\x01serf", ()),
    ],
)
def test_which_addresses_a_member_may_own(
    state: MemberState, meta: bytes, lost: tuple[Network, ...] | None
) -> None:
    member = view("n2", "198.18.0.12", state, meta=meta)
    assert candidates({"n2": member}) == ({"n2": frozenset(lost)} if lost is not None else {})


def test_peers_to_join_are_the_speakers_that_the_ring_misses() -> None:
    peers = SpeakerPods(own_address="198.18.0.11")
    for made in (
        pod("speaker-1", "n1", "198.18.0.11"),
        pod("speaker-2", "n2", "198.18.0.12"),
        pod("speaker-3", "n3", "198.18.0.13"),
        pod("speaker-4", "n4", ""),
        pod("speaker-5", "n5", "198.18.0.15", phase="Failed"),
    ):
        peers.set_pod(made)
    assert peers.to_join([]) == {"198.18.0.12", "198.18.0.13"}
    assert peers.to_join(["198.18.0.12"]) == {"198.18.0.13"}
    assert peers.node_at("198.18.0.13") == "n3"
    assert peers.node_at("198.18.0.99") is None
    peers.remove_pod("speaker-3")
    assert peers.to_join([]) == {"198.18.0.12"}


def test_a_speaker_does_not_run_on_a_node_that_kubernetes_does_not_hear() -> None:
    peers = SpeakerPods(own_address="198.18.0.11")
    peers.set_pod(pod("speaker-2", "n2", "198.18.0.12"))
    found = []
    for ready in ("True", "Unknown", "False"):
        peers.set_node(Node(ObjectMeta(name="n2"), status=NodeStatus([NodeCondition("Ready", ready)])))
        found.append(peers.running())
    assert found == [["198.18.0.12"], [], ["198.18.0.12"]]
    assert peers.to_join([]) == {"198.18.0.12"}, "it may come back"


def test_one_line_a_peer_and_reason_in_its_interval() -> None:
    complaints = PeerComplaints(interval_s=60.0)
    assert complaints.admit("198.18.0.12", "undecryptable", 1, 0.0) == 0
    assert complaints.admit("198.18.0.12", "undecryptable", 1, 1.0) is None
    assert complaints.admit("198.18.0.12", "undecryptable", 4, 59.0) is None
    assert complaints.admit("198.18.0.12", "checksum", 1, 59.0) == 0
    assert complaints.admit("198.18.0.13", "undecryptable", 1, 59.0) == 0
    assert complaints.admit("198.18.0.12", "undecryptable", 1, 61.0) == 5


def test_peers_cannot_grow_the_tables() -> None:
    complaints = PeerComplaints()
    told: list[int | None] = []
    for number in range(10_000):
        complaints.count(f"peer-{number}", 1)
        told.append(complaints.admit(f"peer-{number}", "undecryptable", 1, 0.0))
    assert len(complaints.totals) == PeerComplaints.MAX_LABELS + 1
    assert complaints.totals[PeerComplaints.OTHER] == 10_000 - PeerComplaints.MAX_LABELS
    assert sum(tell is not None for tell in told) == PeerComplaints.MAX_LOGGED, "as many lines at most"
