"""What goes into a lab: the shipped manifests with addresses of the lab."""

import base64
from ipaddress import ip_network
from typing import Any

import msgspec
import pytest
import yaml

from chaos import install
from chaos.family import Family
from chaos.lab.plan import DATA_NETWORK, DATA_NETWORK6
from cluster.config.configmap import parse_config
from vipring import manifests

pytestmark = pytest.mark.slow(seconds=1)


def test_pool_config_is_the_shipped_example_with_other_addresses() -> None:
    shipped = yaml.safe_load(install.manifest("example-config.yaml").read_text())
    (rendered,) = manifests.documents(install.pool_config("198.18.1.0/24"))
    assert rendered["metadata"] == shipped["metadata"]
    config = parse_config(str(yaml.safe_load(install.pool_config("198.18.1.0/24"))["data"]["config"]))
    (pool,) = config.pools
    assert [str(network) for network in pool.networks] == ["198.18.1.0/24"]
    assert pool.protocol == "layer2"


def test_the_manifests_are_found_and_name_what_chaos_asks_for() -> None:
    kinds = {
        (str(one["kind"]), str(msgspec.to_builtins(one["metadata"])["name"]))
        for one in manifests.documents(install.manifest("vipring.yaml").read_text())
    }
    assert {("DaemonSet", "speaker"), ("Deployment", "controller")} <= kinds
    (namespace,) = manifests.documents(install.manifest("namespace.yaml").read_text())
    assert msgspec.to_builtins(namespace["metadata"])["name"] == install.NAMESPACE


def test_the_key_has_128_bytes_as_the_guide_says() -> None:
    assert len(base64.b64decode(install.random_key())) == 128
    assert install.random_key() != install.random_key()


def test_every_echo_service_selects_the_pods_of_all_nodes() -> None:
    objects = install.echo_objects(["n1", "n2"], {"a": (), "b": (), "c": ["198.18.4.7"]})
    assert [one["kind"] for one in objects] == ["Pod", "Pod", "Service", "Service", "Service"]
    for pod, node in zip(objects[:2], ("n1", "n2"), strict=True):
        assert msgspec.to_builtins(pod["spec"])["nodeName"] == node
        for service in objects[2:]:
            selector = msgspec.to_builtins(service["spec"])["selector"]
            assert selector.items() <= msgspec.to_builtins(pod["metadata"])["labels"].items()


@pytest.mark.parametrize(
    ("family", "said"),
    [
        (Family.IPV4, {}),
        (Family.IPV6, {"ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv6"]}),
        (Family.DUAL, {"ipFamilyPolicy": "RequireDualStack", "ipFamilies": ["IPv4", "IPv6"]}),
    ],
)
def test_services_of_each_family_ask_for_addresses_of_its_pool(family: Family, said: dict[str, Any]) -> None:
    spec = install.echo_service("a", family=family)["spec"]
    assert {key: value for key, value in spec.items() if key.startswith("ipFam")} == said
    networks = [ip_network(pool) for pool in (*family.pool, *family.wide_pool)]
    assert [network.version for network in networks] == 2 * [*family.versions]
    assert all(
        network.subnet_of(DATA_NETWORK if network.version == 4 else DATA_NETWORK6) for network in networks
    )
    config = parse_config(str(yaml.safe_load(install.pool_config(*family.pool))["data"]["config"]))
    assert [str(network) for network in config.pools[0].networks] == list(family.pool)


def test_a_service_asks_for_one_address_by_its_field_and_for_two_by_annotation() -> None:
    one = install.echo_service("a", "198.18.1.7")
    assert (one["spec"]["loadBalancerIP"], one["metadata"].get("annotations")) == ("198.18.1.7", None)
    two = install.echo_service("a", "198.18.1.7", "2001:2:0:1::1:7", family=Family.DUAL)
    assert "loadBalancerIP" not in two["spec"]
    assert two["metadata"]["annotations"] == {"metallb.io/loadBalancerIPs": "198.18.1.7,2001:2:0:1::1:7"}


def test_speakers_take_further_flags() -> None:
    def args(text: str) -> list[str]:
        (daemons,) = (one for one in yaml.safe_load_all(text) if one and one["kind"] == "DaemonSet")
        found: list[str] = daemons["spec"]["template"]["spec"]["containers"][0]["args"]
        return found

    command, *rest = args(install.vipring())
    assert args(install.vipring(["--fast-lane-misses=3"])) == [command, *rest, "--fast-lane-misses=3"]
