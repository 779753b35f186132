"""Each option of `vipring controller`, from the command line to its effect. test_api_address.py has --api-service."""

import pytest

from cluster.annotations import UNANNOUNCED

pytestmark = pytest.mark.system


async def test_a_controller_with_a_class_serves_only_the_services_of_that_class(cluster):
    cluster.add_pool()
    cluster.add_service("plain")
    cluster.add_service("classed", loadBalancerClass="example.org/lb")
    cluster.start("controller", "--lb-class=example.org/lb")
    await cluster.until(lambda: cluster.address_of("default/classed"))
    assert not await cluster.within(2, lambda: cluster.address_of("default/plain"))


async def test_the_configmap_is_the_one_that_the_flags_name(cluster):
    cluster.allow_everywhere("controller")
    cluster.add_pool()
    pools = "address-pools: [{name: own, protocol: layer2, addresses: [198.18.2.1/32]}]"
    cluster.put("ConfigMap", "kube-public/own", data={"config": pools})
    cluster.add_service("web")
    cluster.start("controller", "--namespace=kube-public", "--config=own", "--pod-name=named")
    await cluster.until(lambda: cluster.address_of("default/web") == "198.18.2.1")
    assert cluster.find("Lease", "kube-public/vipring-controller")["spec"]["holderIdentity"].startswith(
        "named_"
    )


@pytest.mark.parametrize(("required", "allocates"), [("true", False), ("false", True)])
async def test_without_the_right_to_the_lease_it_allocates_unless_that_is_required(
    cluster, required, allocates
):
    cluster.withdraw("controller", "leases", "get", "watch", "create", "patch")
    cluster.add_pool()
    cluster.add_service("web")
    cluster.start("controller", f"--require-lease={required}")
    assert await cluster.within(20, lambda: cluster.address_of("default/web")) is allocates


async def test_an_address_is_listed_as_unannounced_until_a_speaker_announces_it(cluster):
    def is_listed():
        return UNANNOUNCED in cluster.find("Service", "default/web")["metadata"].get("annotations", {})

    cluster.add_pool()
    cluster.add_service("web")
    cluster.start("controller")
    await cluster.until(is_listed)
    assert not await cluster.within(5, lambda: not is_listed())
    await cluster.start_speakers()
    await cluster.until(lambda: not is_listed())
    assert cluster.owners(cluster.address_of("default/web"))
