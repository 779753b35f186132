"""Which nodes the advertisements select, also after Nodes have changed."""

import pytest

from cluster.config.model import BgpAdvertisement, Config, Layer2Advertisement, Pool, Preference
from cluster.config.selectors import Selector
from cluster.limits import Limit
from election.model import Reason, ServiceView
from speaker.decide.advertisements import AdvertisementIndex, matching, node_label_keys
from tests.edits import edited
from tests.unit.speaker.decide.racks import (
    BGP,
    LAN,
    LAYER2,
    NODES,
    PEER,
    RACK_A,
    RACK_B,
    WEB,
    advertising,
    balancer,
    cluster,
    machine,
    serve,
    settle,
)

SHOP = (Selector((("app", "shop"),)),)
SERVICE = balancer([LAN], {"metadata labels": {"app": "shop"}})
PREFERS_B = Layer2Advertisement(preferences=(Preference(7, RACK_B[0]),))


def pool(*advertisements):
    return Pool("lan", advertisements=advertisements)


def indexed():
    nodes = {name: machine(name) for name in NODES}
    return AdvertisementIndex(nodes), nodes


def narrowed(index, *advertisements):
    view = ServiceView(WEB, (LAN,), local=False, endpoints=())
    return index.narrowed(view, SERVICE, pool(*advertisements), advertisements[0].protocol, 4)


def test_a_service_with_too_many_labels_and_no_pool_has_no_advertisement():
    assert matching(None, edited(SERVICE, {"past_limits": (Limit.LABELS,)})) == []


def test_a_deleted_service_counts_as_one_without_labels():
    assert matching(pool(LAYER2, Layer2Advertisement(service_selectors=SHOP)), None) == [LAYER2]


def test_the_labels_of_every_advertisement_and_preference_are_watched():
    zone = Selector((("zone", "a"),))
    fast = Selector((("fast", "yes"),))
    advertisements = (
        BgpAdvertisement(node_selectors=RACK_A),
        Layer2Advertisement((zone,)),
        Layer2Advertisement(preferences=(Preference(1, fast),)),
    )
    assert node_label_keys(Config(pools=(pool(*advertisements),))) == {"rack", "zone", "fast"}


def test_a_change_of_one_of_several_watched_labels_moves_the_address():
    zoned = Layer2Advertisement((Selector((("zone", "a"),)),))
    made = serve(cluster(advertising("lan", zoned)), [LAN])
    assert made.owner(LAN) is None
    made.set_node(machine("n2", labels={"zone": "a"}))
    settle(made)
    assert made.owner(LAN) == "n2"


def test_a_selector_that_is_first_used_after_a_relabelling_sees_the_new_labels():
    index, nodes = indexed()
    assert narrowed(index, Layer2Advertisement(RACK_A)).scope.nodes == {"n1"}
    nodes["n1"] = machine("n1", labels={"rack": "b"})
    index.update_nodes({"n1"})
    assert narrowed(index, Layer2Advertisement(RACK_B)).scope.nodes == {"n1", "n2", "n3"}


def test_a_deleted_node_is_not_selected_even_before_the_index_is_told():
    index, nodes = indexed()
    assert narrowed(index, Layer2Advertisement(RACK_B)).scope.nodes == {"n2", "n3"}
    del nodes["n3"]
    assert narrowed(index, BgpAdvertisement(node_selectors=RACK_B)).scope.nodes == {"n2"}


def test_a_peer_that_selects_no_node_does_not_gain_a_changed_one():
    index, _ = indexed()
    peers = [edited(PEER, {"node_selectors": ()})]
    assert index.routed(pool(BGP), SERVICE, peers, 4) == set()
    index.update_nodes({"n1"})
    assert index.routed(pool(BGP), SERVICE, peers, 4) == set()


def test_a_preference_counts_beside_an_advertisement_without_one():
    assert narrowed(indexed()[0], LAYER2, PREFERS_B).weights == {"n2": 7, "n3": 7}


def test_all_nodes_that_lose_a_preferred_label_together_lose_its_weight():
    index, nodes = indexed()
    narrowed(index, PREFERS_B)
    nodes.update({name: machine(name, labels={"rack": "c"}) for name in ("n2", "n3")})
    assert index.update_nodes({"n2", "n3"})
    assert narrowed(index, PREFERS_B).weights == {}


@pytest.mark.parametrize(
    ("others", "conflicts"),
    [
        ([BgpAdvertisement(localpref=2, node_selectors=RACK_A)], ["n1"]),
        ([BgpAdvertisement(localpref=2, service_selectors=SHOP)], ["n1", "n2", "n3"]),
        ([BgpAdvertisement(24, localpref=1), BgpAdvertisement(localpref=2, node_selectors=RACK_A)], ["n1"]),
        ([BgpAdvertisement(24, localpref=2, node_selectors=RACK_A)], []),
    ],
    ids=["by node", "by Service", "one pair of three", "another prefix length"],
)
def test_a_node_with_two_local_preferences_for_one_route_does_not_advertise_it(others, conflicts):
    scope = narrowed(indexed()[0], BgpAdvertisement(localpref=1), *others).scope
    assert (scope.reasons if scope else {}) == dict.fromkeys(conflicts, Reason.CONFLICTING_ADVERTISEMENTS)
