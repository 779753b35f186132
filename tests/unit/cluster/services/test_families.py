"""Of which families a Service is to have an address, as controller and speakers read it from the same fields."""

import pytest

from cluster.services.families import missing_version, needs_both, versions_of
from election.order import Order
from speaker.decide.decider import Decider
from tests.unit.controller.builders import dual, service


@pytest.mark.parametrize(
    ("policy", "first", "versions", "missing"),
    [
        ("SingleStack", 4, (4,), None),
        ("SingleStack", 6, (6,), None),
        ("PreferDualStack", 4, (4, 6), 6),
        ("RequireDualStack", 6, (6, 4), 6),
    ],
)
def test_families_of_a_service_and_what_is_missing_beside_ipv4(policy, first, versions, missing):
    made = dual(policy=policy, first=first, ingress=["198.18.1.1"])
    assert (versions_of(made), missing_version(made, 4)) == (versions, missing)
    decider = Decider(node="n1", order=Order.CURRENT)
    decider.set_service(made)
    assert decider.diagnose("default/web").missing_family == (missing and f"IPv{missing}")


def test_a_service_of_an_old_api_server_has_the_family_of_its_cluster_ip():
    assert versions_of(service(clusterIP="fd00::1")) == (6,)
    one = service(ipFamilyPolicy="RequireDualStack", clusterIPs=["10.0.0.1"])
    assert (needs_both(one), versions_of(one), missing_version(one, 4)) == (True, (4,), 6)


def test_who_has_both_or_none_lacks_no_family():
    for ingress in ([], ["198.18.1.1", "2001:2::1"]):
        decider = Decider(node="n1", order=Order.CURRENT)
        decider.set_service(dual(ingress=ingress))
        assert decider.diagnose("default/web").missing_family is None
