"""When a pool's `serviceAllocation` needs labels, and whom a change of labels affects."""

import pytest
from msgspec.structs import replace

from cluster.config.labelindex import SelectorIndex
from cluster.config.model import Pool, Reservation
from cluster.config.reservations import Reservations
from cluster.config.selectors import LabelRequirement, Selector
from cluster.limits import Limit
from cluster.objects import ObjectMeta, Service

BLUE = {"team": "blue"}
BY_LABEL = Reservation(namespace_selectors=(Selector((("team", "blue"),)),))
BY_NAME = Reservation(namespaces=frozenset({"shop"}))


def reserved(reservation):
    made = Reservations()
    made.set_pools([Pool("a", reservation=reservation)])
    return made


def service_in(namespace):
    return Service(metadata=ObjectMeta(name="web", namespace=namespace))


@pytest.mark.parametrize(("reservation", "needed"), [(BY_LABEL, True), (BY_NAME, False), (None, False)])
def test_only_namespace_selectors_need_the_labels_of_namespaces(reservation, needed):
    made = reserved(reservation)
    assert (made.needs_labels, made.lacks_labels("shop")) == (needed, needed)


def test_known_labels_apply_to_every_new_pool():
    made = Reservations()
    made.set_labels("shop", BLUE)
    made.set_pools([Pool("a", reservation=BY_LABEL), Pool("b", reservation=BY_LABEL)])
    assert made.rounds(service_in("shop")) == [["a", "b"], []]


def test_the_first_labels_of_a_namespace_affect_it_even_without_a_match():
    made = reserved(BY_LABEL)
    assert [made.set_labels("shop", {}) for _ in range(2)] == [{"shop"}, set()]


def test_the_first_match_of_a_pool_affects_all_namespaces_and_a_later_one_only_its_own():
    made = reserved(BY_LABEL)
    for namespace in ("shop", "blog"):
        made.set_labels(namespace, {})
    assert made.set_labels("shop", BLUE) == {"shop", "blog"}
    assert made.set_labels("blog", BLUE) == {"blog"}


def test_too_many_labels_do_not_bar_a_service_from_a_pool_that_ignores_them():
    assert reserved(BY_NAME).bar("a", replace(service_in("shop"), past_limits=(Limit.LABELS,))) == ""


@pytest.mark.parametrize("holds", [False, True])
def test_a_pool_for_named_namespaces_bars_others_whose_labels_are_unknown(holds):
    assert reserved(BY_NAME).bar("a", service_in("blog"), holds=holds) == (
        "pool a not compatible for ip assignment: its serviceAllocation does not include Namespace blog"
    )


@pytest.mark.parametrize(("team", "found"), [("blue", ["a"]), ("red", ["a"]), ("green", [])])
def test_an_indexed_selector_matches_each_of_its_values(team, found):
    either = Selector((), (LabelRequirement("team", "In", frozenset({"blue", "red"})),))
    assert SelectorIndex([("a", [either])]).selecting({"team": team}) == found
