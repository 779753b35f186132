"""Whatever several controllers write into statuses: no address gets two users that do not share it."""

from ipaddress import ip_address

from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from cluster.annotations import SHARING_ANNOTATIONS
from cluster.objects import Service
from election.order import Order
from speaker.decide.decider import Decider
from tests.unit.speaker.builders import CONFIG, node, piece, service

NAMES = st.sampled_from(["a", "b", "c"])
STATUSES = st.sampled_from(
    [
        (),
        ("198.18.1.1",),
        ("198.18.1.2",),
        ("198.18.0.11",),
        ("198.18.0.11", "198.18.1.1"),
        ("198.18.1.1", "2001:2::1"),
        ("198.18.1.2", "2001:2::1"),
        ("2001:2::1",),
    ]
)
STEPS = st.lists(st.tuples(NAMES, STATUSES, st.sampled_from(["", "k"]), st.booleans()), max_size=12)


def sharing(given: Service, key: str) -> Service:
    annotations = {SHARING_ANNOTATIONS[0]: key} if key else {}
    return structs.replace(given, metadata=structs.replace(given.metadata, annotations=annotations))


@given(STEPS)
def test_no_address_gets_two_users(steps: list[tuple[str, tuple[str, ...], str, bool]]) -> None:
    made = Decider(node="n1", order=Order.CURRENT)
    made.set_node(node("n1"))
    made.set_config(CONFIG)
    made.set_members(["n1"], "joined")
    for name in "abc":
        made.set_slice(piece(name, "n1"))
    for name, ips, key, settles in steps:
        made.set_service(sharing(service(name, *ips), key))
        while settles and made.pending:
            made.take(1.0)
    while made.pending:
        made.take(1.0)
    for address in map(ip_address, ("198.18.1.1", "198.18.1.2", "2001:2::1")):
        users = set(made.users(address))
        shown = {
            key
            for key, known in made.services.items()
            if str(address) in {entry.ip for entry in known.status.load_balancer.ingress}
        }
        assert shown <= users
        keys = {made.services[key].metadata.annotations.get(SHARING_ANNOTATIONS[0], "") for key in users}
        for key in users - shown:
            assert address in made.kept(key)
            assert users == {key} or (len(keys) == 1 and keys != {""})
        for key in made.services:
            assert (address in made.kept(key)) == (key in users - shown)
