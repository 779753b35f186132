"""The hashes that a Decider computes in a large cluster."""

from election import order
from speaker.decide.decider import HASHES_A_BATCH, Decider
from tests.unit.speaker.builders import CONFIG, VIP, node, piece, service

NODES = [f"n{number}" for number in range(500)]


def started(addresses):
    decider = Decider(node="n0", order=order.Order.CURRENT)
    decider.set_config(CONFIG)
    decider.set_members(NODES, "joined")
    for name in NODES:
        decider.set_node(node(name))
    for number, address in enumerate(addresses):
        decider.set_service(service(f"web{number}", str(address)))
        decider.set_slice(piece(f"web{number}", "n0"))
    return decider


def test_a_batch_elects_no_more_services_than_its_hashes_allow():
    decisions = started(VIP + number for number in range(100)).take(0.0)
    assert len(decisions.owner_changes) == HASHES_A_BATCH // len(NODES)


def test_a_node_that_does_not_post_the_event_of_a_route_examines_few_others(monkeypatch):
    decider = started(["198.18.2.1"])
    hashed = []
    digest = order.digest
    (offer,) = decider.take(0.0).offered

    def note_and_hash(*given):
        hashed.append(given)
        return digest(*given)

    monkeypatch.setattr(order, "digest", note_and_hash)
    assert decider.announcers_to_report(offer) == 0
    assert 0 < len(hashed) < len(NODES) / 2
