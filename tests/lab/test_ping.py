"""The responder answers the `ping` program of another kernel, beside a kernel that forwards what it is asked."""

import pytest

from chaos import install
from chaos.lab.lab import Lab
from chaos.stage import Stage, until
from tests.lab.support.responder import pinged_hosts
from tests.lab.support.responder.responder_runs import play
from vipring import manifests

ALL = {"received": 3, "duplicates": 0, "status": 0}
FAMILIES = ["", "6"]
NONE = {"received": 0, "duplicates": 0, "status": 1}


def ping(scenario):
    return play(scenario, pinged_hosts)


@pytest.mark.parametrize("family", FAMILIES)
def test_addresses_of_the_networks_answer(family):
    assert ping("answers" + family) == {
        "chosen": ALL,
        "largest": ALL,
        "fragments": NONE,
        "other network": NONE,
        "not announced": NONE,
    }


@pytest.mark.parametrize("family", FAMILIES)
def test_a_socket_is_there_only_while_an_address_answers(family):
    assert ping("sockets" + family) == 0


@pytest.mark.parametrize("family", FAMILIES)
def test_no_second_answer_beside_that_of_the_kernel(family):
    assert ping("kernel" + family) == {"before": ALL, "during": ALL, "after": ALL}


@pytest.mark.parametrize("family", FAMILIES)
def test_one_answer_where_the_request_comes_back_from_a_router(family):
    assert ping("routed" + family) == ALL


@pytest.mark.alone
def test_a_flood_is_answered_in_part_and_arp_all_the_time():
    facts = ping("flood")
    assert facts["answered"] == facts["asked"] > 10
    assert facts["sent a second"] > 5_000
    assert 100 < facts["received a second"] < 1_500
    assert facts["after"] == ALL


def test_one_rule_keeps_the_kernel_quiet():
    facts = ping("quiet")
    assert "Redirect" in facts["without the rule"]
    assert facts["with it"].count("bytes from") == 5
    assert "From" not in facts["with it"]


@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.alone
@pytest.mark.slow(seconds=10)
def test_cost(family):
    facts = ping("cost" + family)
    print(facts)
    # Some ten times what it takes on a machine with little else to do.
    assert facts["responder"] < facts["kernel"] + 2
    assert facts["processor"] < 1_000


@pytest.mark.timeout(120)
async def test_an_address_of_a_cluster_answers_once_the_annotation_asks_for_it():
    async with Lab(3) as lab:
        stage = Stage(lab)
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(manifests.documents(install.vipring()))
        await lab.apply([install.secret(install.random_key())])
        await lab.apply(manifests.documents(install.pool_config()))
        await lab.apply(install.echo_objects(stage.nodes, {"echo-1": ()}))
        await stage.ring_is(stage.nodes, 90)
        vip = (await stage.external_ips(["echo-1"], 60))["echo-1"]

        async def owners():
            statuses = await stage.statuses(stage.nodes)
            return [
                name
                for name, said in statuses.items()
                for one in said.vips
                if one.address == vip and one.announcing
            ]

        async def owned():
            return len(await owners()) == 1

        async def answers():
            code, _ = await lab.run("client", ["ping", "-n", "-c", "1", "-W", "1", vip])
            return code == 0

        await until("an owner", owned, 20)
        assert not await answers()
        path = "/api/v1/namespaces/metallb-system/configmaps/config"
        await lab.api.patch(path, {"metadata": {"annotations": {"vipring.io/ping": "*"}}}, dict)
        await until("an answer", answers, 20)
        await lab.disconnect(*await owners())
        await until("an answer of another node", answers, 20)
