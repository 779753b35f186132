"""The rights of the plain manifests, against the requests that the processes make. tests/chart has the chart's."""

import pytest

from tests.simulation.options.cluster import VIP
from tests.simulation.options.tour import BESIDE_METALLB, FOR_OPENSHIFT, REVIEWS, tour, unused_rights

pytestmark = pytest.mark.system

STATUS_OBJECTS = ("configurationstates", "servicel2statuses", "servicebgpstatuses")
ALL_VERBS = ("get", "list", "watch", "create", "update", "patch", "delete")


def refused(cluster):
    return {f"{request.verb} {request.resource}" for request in cluster.api.refused}


async def test_every_request_is_granted_and_every_right_is_used_or_has_a_reason(cluster):
    await tour(cluster)
    assert cluster.api.refused == set()
    assert unused_rights(cluster, "speaker") == REVIEWS | BESIDE_METALLB
    assert unused_rights(cluster, "controller") == REVIEWS
    assert unused_rights(cluster, "reporter") == FOR_OPENSHIFT


async def test_a_controller_allocates_without_the_rights_that_a_users_own_role_may_lack(cluster):
    for resource in ("pods", "events", "namespaces", "ipaddresspools/status", *STATUS_OBJECTS):
        cluster.withdraw("controller", resource, *ALL_VERBS)
    cluster.withdraw("controller", "services/status", "patch")
    cluster.withdraw("controller", "configmaps", "create", "patch")
    cluster.add_pool()
    selected = {"namespaceSelectors": [{"matchLabels": {"served": "true"}}]}
    cluster.put(
        "IPAddressPool", "selected", spec={"addresses": ["198.18.2.0/28"], "serviceAllocation": selected}
    )
    cluster.add_service("old", VIP)
    cluster.add_service("new")
    controller = cluster.start("controller")

    expected = {
        "list pods",
        "create events",
        "list namespaces",
        "list configurationstates",
        "patch ipaddresspools/status",
        "patch services/status",
        "patch configmaps",
    }
    await cluster.until(lambda: refused(cluster) >= expected and cluster.address_of("default/new"))
    assert await controller.is_ready()


async def test_a_speaker_announces_without_the_rights_to_events_and_status_objects(cluster):
    for resource in ("events", *STATUS_OBJECTS):
        cluster.withdraw("speaker", resource, *ALL_VERBS)
    cluster.add_pool()
    cluster.add_service("web", VIP)
    await cluster.start_speakers(nodes=["n1"])
    await cluster.until(lambda: refused(cluster) >= {"create events", "list servicel2statuses"})
    assert cluster.owners() == ["n1"]
