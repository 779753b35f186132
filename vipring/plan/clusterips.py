"""The cluster addresses and families that the API server gives a Service, for those whose object is only a manifest. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from vipring.plan.apply import Tree, part

_IPS: Final = {"IPv4": "0.0.0.1", "IPv6": "::1"}
"""They stand for the addresses that it would get."""
_SINGLE: Final = "SingleStack"


def lacks_cluster_ip(tree: Tree) -> bool:
    """Whether an object is a Service of type LoadBalancer as only a manifest has it."""
    spec = part(tree, "spec")
    return spec.get("type") == "LoadBalancer" and not spec.get("clusterIP")


def with_cluster_ips(tree: Tree, shown: Sequence[str]) -> Tree:
    """Such a Service with the addresses that a dual-stack cluster gives it.

    The first family is that of spec.ipFamilies, else of an address in `shown`, which are those of its status, else of
    spec.loadBalancerIP, else IPv4.
    """
    spec = tree.get("spec")
    if not isinstance(spec, dict):
        return tree
    families = spec.get("ipFamilies")
    if isinstance(families, list) and families:
        first = "IPv6" if families[0] == "IPv6" else "IPv4"
    else:
        families = []
        first = (
            "IPv6" if any(":" in text for text in (*shown, str(spec.get("loadBalancerIP", "")))) else "IPv4"
        )
    policy = spec.get("ipFamilyPolicy") or _SINGLE
    made = {**spec, "clusterIP": _IPS[first], **_stacks(policy, first, [_IPS[first]])}
    if policy == _SINGLE and len(families) > 1:
        # The API server refuses that, and whoever reads it has to be able to say so.
        made["ipFamilies"] = families
    return {**tree, "spec": made}


def after_change(present: Tree, tree: Tree) -> Tree:
    """The Service `present` of a cluster once it has become `tree`: another ipFamilyPolicy gives or takes the second address."""
    before, spec = present.get("spec"), tree.get("spec")
    if not isinstance(before, dict) or not isinstance(spec, dict):
        return tree
    if "ipFamilyPolicy" in before:
        # The API server keeps a policy that is removed.
        spec = {"ipFamilyPolicy": before["ipFamilyPolicy"], **spec}
        tree = {**tree, "spec": spec}
    policy, ips = spec.get("ipFamilyPolicy"), spec.get("clusterIPs")
    if (
        policy in (None, before.get("ipFamilyPolicy"))
        or not isinstance(ips, list)
        or not ips
        or ips[0] == "None"
    ):
        return tree
    return {**tree, "spec": {**spec, **_stacks(policy, "IPv6" if ":" in str(ips[0]) else "IPv4", ips)}}


def _stacks(policy: object, first: str, ips: Sequence[object]) -> dict[str, object]:
    """The fields of a Service with this policy, whose addresses so far are `ips`."""
    if policy == _SINGLE:
        return {"ipFamilyPolicy": policy, "ipFamilies": [first], "clusterIPs": [*ips[:1]]}
    second = "IPv4" if first == "IPv6" else "IPv6"
    both = [*ips, _IPS[second]][:2]
    return {"ipFamilyPolicy": policy, "ipFamilies": [first, second], "clusterIPs": both}
