"""How the slices of a Service and the fields of a Node are reduced for the election."""

import pytest

from cluster.config.model import Pool
from cluster.objects import EndpointCounts
from cluster.services.slim import folded
from election.model import EndpointView
from speaker.decide.endpoints import ServiceEndpoints
from speaker.decide.views import node_view, service_view, wants_spreading
from tests.edits import edited
from tests.unit.speaker.decide.racks import (
    CORDON,
    LAN,
    LOCAL,
    NODES,
    READY,
    SPREADING,
    balancer,
    machine,
    pods,
)


def test_slices_are_counted_as_they_come_and_go():
    endpoints = ServiceEndpoints(NODES)
    assert endpoints.size == 0
    endpoints.set(pods(n1=READY, n2=READY))
    assert (endpoints.remove("unknown"), endpoints.size) == (False, 2)
    assert (endpoints.remove("web-x"), endpoints.size) == (True, 0)


def test_one_summarised_slice_keeps_a_small_service_past_the_limit():
    endpoints = ServiceEndpoints(NODES)
    endpoints.set(folded(pods(n1=READY), NODES))
    assert (endpoints.past_limit, endpoints.needs_list, list(endpoints.whole())) == (True, True, [])


def test_a_summary_is_taken_as_it_is_even_if_its_node_has_gone():
    endpoints = ServiceEndpoints(["n2"])
    endpoints.set(folded(pods(n1=READY), NODES))
    (summary,) = endpoints.for_election()
    assert [each.node_name for each in summary.endpoints] == ["n1"]


def test_a_summary_whose_endpoints_are_null_adds_none_and_removes_none():
    endpoints = ServiceEndpoints(NODES)
    endpoints.set(folded(pods(n1=READY), NODES))
    before = endpoints.for_election()
    endpoints.set(edited(pods("empty"), {"endpoints": None, "folded": EndpointCounts()}))
    assert endpoints.for_election() == before
    endpoints.remove("empty-x")
    assert endpoints.for_election() == before


@pytest.mark.parametrize("changes", [{}, LOCAL | SPREADING], ids=["merged", "counted"])
def test_slices_may_come_from_an_iterator_and_have_null_endpoints(changes):
    slices = iter([pods(n1=READY), edited(pods(), {"endpoints": None})])
    view = service_view(balancer([LAN], changes), slices)
    assert view.endpoints == (EndpointView("n1", ready=True, serving=True),)


def test_one_pool_that_asks_for_spreading_is_enough():
    assert wants_spreading(balancer([LAN]), [None, Pool("plain"), Pool("spread", spread=True)])


@pytest.mark.parametrize(
    ("changes", "heeded", "counts"), [(CORDON, True, True), (CORDON, False, False), ({}, True, False)]
)
def test_a_cordon_counts_as_maintenance_where_it_is_heeded(changes, heeded, counts):
    view = node_view(machine("n1", changes), heed_cordon=heeded)
    assert (view.maintenance, view.cordoned) == (counts, counts)
