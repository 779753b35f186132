"""IP families of Services in a dual-stack cluster whose first family is IPv4 (--service-cluster-ip-range with both)."""

from ipaddress import ip_address
from typing import Any

import pytest

from tests.contract.client import Api, Obj, service

pytestmark = pytest.mark.slow(seconds=1)

SINGLE = "SingleStack"
PREFER = "PreferDualStack"
REQUIRE = "RequireDualStack"
FOUR = ["IPv4"]
SIX = ["IPv6"]
BOTH = ["IPv4", "IPv6"]
SIX_FIRST = ["IPv6", "IPv4"]
HEADLESS = {"clusterIP": "None"}
BY_HAND = {"clusterIP": "None", "selector": {}}
NAME_ONLY = {"type": "ExternalName", "externalName": "example.test"}
RELEASE = "must be 'SingleStack' to release the secondary IP family"
MULTIPLE = "must be 'RequireDualStack' or 'PreferDualStack' when multiple IP families are specified"


def settled(made: Obj) -> tuple[str | None, list[str] | None]:
    """Policy and families; the addresses must go with them."""
    spec = made["spec"]
    addresses = spec.get("clusterIPs") or []
    assert spec.get("clusterIP") == (addresses[0] if addresses else None)
    if addresses and addresses != ["None"]:
        assert [f"IPv{ip_address(address).version}" for address in addresses] == spec["ipFamilies"]
    return spec.get("ipFamilyPolicy"), spec.get("ipFamilies")


@pytest.mark.parametrize(
    ("spec", "policy", "families"),
    [
        ({}, SINGLE, FOUR),
        ({"ipFamilyPolicy": PREFER}, PREFER, BOTH),
        ({"ipFamilyPolicy": REQUIRE}, REQUIRE, BOTH),
        ({"ipFamilies": SIX}, SINGLE, SIX),
        ({"ipFamilies": SIX, "ipFamilyPolicy": PREFER}, PREFER, SIX_FIRST),
        ({"ipFamilies": SIX_FIRST, "ipFamilyPolicy": REQUIRE}, REQUIRE, SIX_FIRST),
        (HEADLESS, SINGLE, FOUR),
        ({**HEADLESS, "ipFamilyPolicy": PREFER}, PREFER, BOTH),
        (BY_HAND, REQUIRE, BOTH),
        ({**BY_HAND, "ipFamilies": SIX}, REQUIRE, SIX_FIRST),
        ({**BY_HAND, "ipFamilyPolicy": SINGLE}, SINGLE, FOUR),
        (NAME_ONLY, None, None),
    ],
)
def test_what_a_new_service_gets(
    api: Api, ns: str, spec: dict[str, Any], policy: str | None, families: list[str] | None
) -> None:
    made = api.post(f"{ns}/services", service("new", **spec))
    api.delete(f"{ns}/services/new")
    assert settled(made) == (policy, families)


@pytest.mark.parametrize(
    ("spec", "field", "why"),
    [
        ({"ipFamilyPolicy": "Both"}, "ipFamilyPolicy", 'Unsupported value: "Both"'),
        ({"ipFamilies": ["IPv5"]}, "ipFamilies[0]", 'Unsupported value: "IPv5"'),
        ({"ipFamilies": ["IPv6", "IPv6"]}, "ipFamilies[1]", 'Duplicate value: "IPv6"'),
        ({"ipFamilies": BOTH}, "ipFamilyPolicy", MULTIPLE),
        ({"ipFamilies": BOTH, "ipFamilyPolicy": SINGLE}, "ipFamilyPolicy", MULTIPLE),
        ({"clusterIP": "nonsense"}, "clusterIPs[0]", "must be a valid IP address"),
        ({"clusterIP": "192.0.2.1"}, "clusterIPs", "the provided network does not match the current range"),
        ({"clusterIP": "192.0.2.1", "ipFamilies": SIX}, "clusterIPs[0]", "expected an IPv6 value"),
        ({"clusterIPs": ["192.0.2.1"]}, "clusterIPs", "must be empty when `clusterIP` is not specified"),
        (
            {"clusterIP": "192.0.2.1", "clusterIPs": ["192.0.2.2"]},
            "clusterIPs",
            "first value must match `clusterIP`",
        ),
        (
            {**HEADLESS, "clusterIPs": ["None", "2001:2::1"]},
            "clusterIPs",
            "'None' must be the first and only",
        ),
        ({**NAME_ONLY, "ipFamilies": FOUR}, "ipFamilies", "may not be set for ExternalName services"),
        ({**NAME_ONLY, "ipFamilyPolicy": PREFER}, "ipFamilyPolicy", "may not be set for ExternalName"),
    ],
)
def test_what_is_refused(api: Api, ns: str, spec: dict[str, Any], field: str, why: str) -> None:
    body = service("wrong", **spec)
    answer = api.refused("POST", f"{ns}/services", body, code=422, reason="Invalid")
    (cause,) = answer["details"]["causes"]
    assert cause["field"] == f"spec.{field}"
    assert why in cause["message"]


@pytest.mark.parametrize(
    ("spec", "change", "policy", "families"),
    [
        ({}, {"ipFamilyPolicy": PREFER}, PREFER, BOTH),
        ({}, {"ipFamilyPolicy": REQUIRE, "ipFamilies": BOTH}, REQUIRE, BOTH),
        ({"ipFamilies": SIX}, {"ipFamilyPolicy": REQUIRE}, REQUIRE, SIX_FIRST),
        ({"ipFamilyPolicy": REQUIRE}, {"ipFamilyPolicy": SINGLE}, SINGLE, FOUR),
        ({"ipFamilyPolicy": REQUIRE}, {"ipFamilyPolicy": None}, REQUIRE, BOTH),
        ({"ipFamilyPolicy": REQUIRE}, {"clusterIP": None, "clusterIPs": None}, REQUIRE, BOTH),
        ({"ipFamilyPolicy": PREFER}, {"ipFamilyPolicy": SINGLE, "ipFamilies": FOUR}, SINGLE, FOUR),
        (HEADLESS, {"ipFamilies": SIX}, SINGLE, SIX),
        ({"ipFamilyPolicy": REQUIRE}, NAME_ONLY, None, None),
        (NAME_ONLY, {"type": "ClusterIP", "externalName": None, "ipFamilyPolicy": PREFER}, PREFER, BOTH),
    ],
)
def test_what_a_change_does(
    api: Api,
    ns: str,
    spec: dict[str, Any],
    change: dict[str, Any],
    policy: str | None,
    families: list[str] | None,
) -> None:
    made = api.post(f"{ns}/services", service("changed", **spec))
    changed = api.patch(f"{ns}/services/changed", {"spec": change})
    api.delete(f"{ns}/services/changed")
    assert settled(changed) == (policy, families)
    if families is not None and "clusterIP" in made["spec"]:
        assert changed["spec"]["clusterIP"] == made["spec"]["clusterIP"]


@pytest.mark.parametrize(
    ("spec", "change", "field", "why"),
    [
        ({}, {"ipFamilies": BOTH}, "ipFamilyPolicy", MULTIPLE),
        ({}, {"ipFamilies": SIX}, "clusterIPs[0]", "expected an IPv6 value as indicated by `ipFamilies[0]`"),
        ({"ipFamilyPolicy": PREFER}, {"ipFamilies": FOUR}, "ipFamilyPolicy", RELEASE),
        (HEADLESS, {"clusterIP": "192.0.2.1"}, "clusterIPs[0]", "may not change once set"),
    ],
)
def test_which_change_is_refused(
    api: Api, ns: str, spec: dict[str, Any], change: dict[str, Any], field: str, why: str
) -> None:
    api.post(f"{ns}/services", service("kept", **spec))
    body = {"spec": change}
    media = "application/merge-patch+json"
    answer = api.refused("PATCH", f"{ns}/services/kept", body, code=422, reason="Invalid", media=media)
    api.delete(f"{ns}/services/kept")
    (cause,) = answer["details"]["causes"]
    assert cause["field"] == f"spec.{field}"
    assert why in cause["message"]


def test_a_replacement_without_families_keeps_both_addresses(api: Api, ns: str) -> None:
    made = api.post(f"{ns}/services", service("put", ipFamilyPolicy=REQUIRE, ipFamilies=SIX_FIRST))
    replaced = api.put(f"{ns}/services/put", service("put"))
    assert settled(replaced) == (REQUIRE, SIX_FIRST)
    assert replaced["spec"]["clusterIPs"] == made["spec"]["clusterIPs"]
