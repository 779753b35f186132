"""The annotation that lists a Service's addresses until a speaker has announced them."""

from ipaddress import ip_address

import pytest

from chaos import install
from cluster.annotations import UNANNOUNCED
from cluster.objects import Service
from cluster.services.unannounced import ANNOUNCED_LABEL, label_value, unannounced_addresses
from tests.unit.controller.api_bench import SERVICES, apply, controller, until
from tests.unit.controller.builders import dual, patched, pool, resources, service
from tests.unit.controller.simulated import Cluster

FOUR = ip_address("198.18.1.0")
SIX = ip_address("2001:2::100")
POOLS = resources(pool("a", f"{FOUR}/31", f"{SIX}/127"))
CONFIGURATION = f"""
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {{name: lan, namespace: metallb-system}}
spec: {{addresses: [{FOUR}/32]}}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {{name: lan, namespace: metallb-system}}
"""


def listed(cluster):
    return unannounced_addresses(cluster.services["web"])


def announce(cluster, address):
    cluster.core.record_announced(cluster.services["web"], address)
    cluster.run_and_read_ips(0)


def test_each_address_is_listed_from_its_assignment_until_its_announcement_across_restarts():
    cluster = Cluster(POOLS, dual()).restarted()
    assert listed(cluster) == (FOUR, SIX)
    announce(cluster, FOUR)
    cluster = cluster.restarted()
    assert listed(cluster) == (SIX,)
    announce(cluster, SIX)
    assert UNANNOUNCED not in cluster.restarted().services["web"].metadata.annotations


def test_the_end_of_the_record_is_not_taken_for_another_controllers_write():
    cluster = Cluster(POOLS, service())
    cluster.core.record_announced(cluster.services["web"], FOUR)
    step = cluster.core.step()
    assert (step.write, step.undone, step.others) == (True, (), None)


def test_an_address_from_before_the_upgrade_is_not_listed():
    cluster = Cluster(POOLS, service(ingress=[str(FOUR)]))
    cluster.run_and_read_ips(0)
    assert listed(cluster) == ()


def test_a_service_that_is_restored_with_its_status_is_new_here():
    cluster = Cluster(POOLS, service())
    cluster.put(service("restored", ingress=[str(FOUR + 1)]))
    cluster.run_and_read_ips(0)
    assert unannounced_addresses(cluster.services["restored"]) == (FOUR + 1,)


def test_a_copied_annotation_counts_for_nothing_and_a_removed_one_returns():
    copied = {UNANNOUNCED: f"uid-elsewhere/{FOUR}"}
    old = Cluster(POOLS, service(ingress=[str(FOUR)], annotations=copied))
    assert listed(old) == ()
    assert old.services["web"].metadata.annotations.items() >= copied.items()
    new = Cluster(POOLS, service(annotations=copied))
    web = new.services["web"]
    new.put(patched(web, web.status.load_balancer.ingress, {UNANNOUNCED: None}))
    new.run_and_read_ips(0)
    assert listed(new) == (FOUR,)


def test_a_controller_that_may_not_read_events_lists_nothing():
    cluster = Cluster(POOLS, service())
    cluster.core.stop_recording_unannounced()
    cluster.run_and_read_ips(0)
    assert UNANNOUNCED not in cluster.services["web"].metadata.annotations


@pytest.mark.system
async def test_a_speakers_event_ends_the_record_with_one_more_write(bench):
    async def web():
        return await bench.admin.get(f"{SERVICES}/web", Service)

    async def is_unlisted():
        return UNANNOUNCED not in (await web()).metadata.annotations

    await apply(bench, install.manifest("crds.yaml"))
    await apply(bench, CONFIGURATION)
    await bench.service("web")
    async with controller(bench):
        await bench.addresses_become({"web": [str(FOUR)]})
        assigned = await web()
        assert unannounced_addresses(assigned) == (FOUR,)
        body = {
            "metadata": {"name": "web.1", "labels": {ANNOUNCED_LABEL: label_value(FOUR)}},
            "involvedObject": {
                "kind": "Service",
                "namespace": "default",
                "name": "web",
                "uid": assigned.metadata.uid,
            },
            "reason": "nodeAssigned",
        }
        await bench.admin.create("/api/v1/namespaces/default/events", body, dict)
        await until(is_unlisted)
    assert bench.status_writes() == 2
