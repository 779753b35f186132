"""A Service past the limit of endpoints stays announced, and a change of one slice reads only that slice."""

from ipaddress import IPv4Address

import pytest
from msgspec.structs import replace

from cluster.limits import MAX_ENDPOINTS, MAX_PORTS, Limit
from cluster.objects import Endpoint, EndpointConditions, EndpointSlice, ObjectMeta, ServicePort
from cluster.services import slim
from cluster.services.slim import folded, slim_service
from election.order import Order
from speaker.decide.decider import Decider
from speaker.decide.spreading import spread_notes
from tests.unit.speaker.builders import CONFIG, VIP, node, piece, service

NODES = ("n1", "n2", "n3")
SLICES = MAX_ENDPOINTS // 1000 + 1
WEB = "default/web"


def full(number, of="web"):
    """1,000 ready endpoints, each on another node that does not exist."""
    ready = EndpointConditions(ready=True, serving=True)
    metadata = ObjectMeta(f"{of}-{number}", "default", labels={"kubernetes.io/service-name": of})
    places = range(number * 1000, number * 1000 + 1000)
    return EndpointSlice(
        metadata, endpoints=[Endpoint([str(IPv4Address(each))], ready, f"x{each}") for each in places]
    )


def settle(decider):
    while decider.pending:
        decider.take(0.0)


def spread(policy="Local", slices=SLICES):
    decider = Decider(node="n1", order=Order.CURRENT)
    for name in NODES:
        decider.set_node(node(name))
    decider.set_config(CONFIG)
    decider.set_members(NODES, "joined")
    plain = service("web", str(VIP), policy=policy)
    decider.set_service(
        replace(plain, metadata=replace(plain.metadata, annotations={"vipring.io/spread": "true"}))
    )
    for number in range(slices):
        decider.set_slice(full(number))
    settle(decider)
    return decider


def test_under_policy_cluster_it_is_announced_and_named():
    decider = spread("Cluster")
    found = decider.diagnose(WEB)
    assert (found.problem, found.endpoints, found.ready_endpoints) == (None, SLICES * 1000, SLICES * 1000)
    assert decider.past_limits(WEB) == (Limit.ENDPOINTS,)
    assert "more than 5,000 endpoints" in found.notes[0]
    assert (decider.spread(VIP), decider.endpoints(WEB)) == (None, [])


def test_under_policy_local_its_address_follows_its_pods():
    decider = spread()
    assert decider.owner(VIP) is None
    for name in NODES:
        decider.set_slice(piece("web", name))
        settle(decider)
        assert decider.owner(VIP) == name
    decider.remove_slice(piece("web"))
    settle(decider)
    assert decider.owner(VIP) is None


def test_a_change_reads_only_the_changed_slice(monkeypatch):
    decider = spread()
    read = []
    kind_of = slim.kind_of

    def note_and_read(endpoint):
        read.append(endpoint)
        return kind_of(endpoint)

    for module in ("cluster.services.slim", "speaker.decide.views"):
        monkeypatch.setattr(f"{module}.kind_of", note_and_read)
    decider.set_slice(full(0))
    settle(decider)
    assert 1000 <= len(read) < 1100


@pytest.mark.parametrize("by_the_watch", [False, True])
def test_back_within_the_limit_it_is_spread_again_once_its_slices_are_whole(by_the_watch):
    decider = spread("Cluster")
    if by_the_watch:
        decider.set_slice(folded(full(0), NODES))
    assert not decider.needs_slices(WEB)
    decider.remove_slice(full(1))
    settle(decider)
    assert decider.needs_slices(WEB) == by_the_watch
    assert (decider.spread(VIP) is None) == by_the_watch
    decider.set_slice(full(0))
    settle(decider)
    assert decider.spread(VIP) is not None
    assert (decider.past_limits(WEB), len(decider.endpoints(WEB))) == ((), MAX_ENDPOINTS)


def test_a_batch_ends_once_its_services_have_many_endpoints():
    decider = spread(slices=0)
    for number in range(10):
        decider.set_service(service(f"s{number}", str(VIP + 1 + number)))
        decider.set_slice(full(number, f"s{number}"))
    assert len(decider.take(0.0).touched) == MAX_ENDPOINTS // 1000


def test_a_batch_counts_the_services_that_share_an_address():
    decider = spread(slices=0)
    for number in range(200):
        decider.set_service(service(f"s{number}", str(VIP)))
        decider.set_slice(piece(f"s{number}", *NODES))
    settle(decider)
    for number in range(100):
        decider.set_slice(piece(f"s{number}", *NODES[1:]))
    before = decider.batches
    settle(decider)
    assert decider.batches - before > 10


def test_crossing_the_limit_reads_nothing_until_the_next_batch(monkeypatch):
    decider = spread(slices=SLICES - 1)
    monkeypatch.setattr("speaker.decide.endpoints.folded", lambda *_: pytest.fail("a slice was folded"))
    for _ in range(3):
        decider.set_slice(piece("web", "n1"))
        assert decider.past_limits(WEB) == (Limit.ENDPOINTS,)
        decider.remove_slice(piece("web"))


def test_an_address_is_not_spread_if_the_ports_to_exempt_are_not_all_known():
    decider = spread("Cluster", slices=1)
    plain = service("rtp", str(VIP))
    plain = replace(
        plain, metadata=replace(plain.metadata, annotations={"metallb.io/allow-shared-ip": "key"})
    )
    decider.set_slice(piece("rtp", "n1"))
    for count, is_spread in ((MAX_PORTS, True), (MAX_PORTS + 1, False)):
        ports = [ServicePort(1000 + number) for number in range(count)]
        decider.set_service(slim_service(replace(plain, spec=replace(plain.spec, ports=ports))))
        settle(decider)
        assert (decider.spread(VIP) is not None) == is_spread
    assert [*spread_notes(decider, WEB)] == [
        f"{VIP} is not spread: only some of its Services could be, "
        f"and there are more than {MAX_PORTS} ports in default/rtp"
    ]
