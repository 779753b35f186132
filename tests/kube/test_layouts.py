"""Nodes with more than one plain interface, through Kubernetes' own kube-proxy."""

import pytest

from chaos import install
from chaos.family import Family
from chaos.layouts import WITH_SECOND_PORT
from chaos.relay.cases import CASES
from chaos.relay.links import ADDRESS_LOST, CARRIER_LOST, SECOND_CARRIER_LOST
from chaos.relay.play import broken_promises, describe, play
from chaos.relay.site import CLUSTER, WITHIN_S, Variant, running_site
from chaos.stage import until
from tests.lab.support.doctor_faults import altered_speaker
from vipring import manifests

VARIANTS = (
    Variant(nodes=3, layout="spare-port"),
    Variant(nodes=3, layout="open-spare-port"),
    Variant(nodes=3, layout="wifi"),
    Variant(nodes=3, second_network="unaddressed"),
    Variant(nodes=3, layout="dhcpv6", family=Family.IPV6),
)


@pytest.mark.alone
@pytest.mark.slow(seconds=60)
@pytest.mark.timeout(600)
@pytest.mark.parametrize("variant", VARIANTS, ids=lambda each: each.layout or each.second_network)
@pytest.mark.parametrize("fault", ["carrier", "power"])
async def test_no_move_breaks_a_connection_and_no_fault_costs_over_two_seconds(variant, fault):
    """Each fault gets its own lab, because the ring waits longer for a node that was silent before."""
    second = [SECOND_CARRIER_LOST] * (variant.layout in WITH_SECOND_PORT)
    cases = (*second, CARRIER_LOST) if fault == "carrier" else (CASES["maintenance"], CASES["owner-dies"])
    broken = []
    async with running_site(variant) as site:
        for case in cases:
            result = await play(site, case)
            print(
                f"{variant} {case.name}, load {result.load:.1f}", *map(describe, result.figures), sep="\n  "
            )
            broken += [f"{case.name}: {each}" for each in broken_promises(case, result, recovery_s=2.0)]
    assert not broken, "\n".join(broken)


@pytest.mark.alone
@pytest.mark.slow(seconds=90)
@pytest.mark.timeout(600)
async def test_the_latest_release_agrees_on_the_node_that_takes_over():
    (today,) = (each for each in manifests.documents(install.vipring([])) if each["kind"] == "DaemonSet")
    image = today["spec"]["template"]["spec"]["containers"][0]["image"]
    async with (
        running_site(Variant(nodes=3, second_network="unaddressed", speakers="latest")) as site,
        altered_speaker(site.lab, site.owner, lambda container: container.update(image=image)),
    ):
        result = await play(site, CARRIER_LOST)
        print(*map(describe, result.figures))
        assert not broken_promises(CARRIER_LOST, result, recovery_s=2.0)
        await site.settled()
        await CARRIER_LOST.act(site)

        async def agreed():
            views = await site.stage.statuses(site.up)
            address = site.addresses[CLUSTER]
            announcing = {
                n
                for n, view in views.items()
                for vip in view.vips
                if vip.address == address and vip.announcing
            }
            owners = {view.owner(address) for view in views.values()}
            return len(owners) == 1 and owners == announcing != {site.owner}

        await until("the speakers do not agree on another owner", agreed, WITHIN_S)


@pytest.mark.alone
@pytest.mark.slow(seconds=60)
@pytest.mark.timeout(600)
async def test_a_node_without_its_address_does_not_rejoin_by_wifi():
    async with running_site(Variant(nodes=3, layout="wifi")) as site:
        result = await play(site, ADDRESS_LOST)
    print(*map(describe, result.figures))
    assert not broken_promises(ADDRESS_LOST, result, recovery_s=2.0)
