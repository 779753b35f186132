"""Fills in the cluster IPs and IP families that the API server would assign to a Service manifest. Pure."""

from collections.abc import Sequence
from typing import Final

from vipring.plan.apply import Tree, part

_IPS: Final = {"IPv4": "0.0.0.1", "IPv6": "::1"}
"""Placeholders for the cluster IPs that the API server would assign."""
_SINGLE: Final = "SingleStack"


def lacks_cluster_ip(tree: Tree) -> bool:
    """Return whether the object is a LoadBalancer Service without a clusterIP, as in a manifest not yet applied."""
    spec = part(tree, "spec")
    return spec.get("type") == "LoadBalancer" and not spec.get("clusterIP")


def with_cluster_ips(tree: Tree, shown: Sequence[str]) -> Tree:
    """Return a Service manifest with placeholder cluster IPs, as a dual-stack cluster would assign them.

    The primary family comes from spec.ipFamilies. Without that field, it is IPv6 if spec.loadBalancerIP or one of the
    status addresses in `shown` is IPv6, and otherwise IPv4.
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
        # The API server rejects SingleStack with two families. Keep both, so that the plan can report the error.
        made["ipFamilies"] = families
    return {**tree, "spec": made}


def after_change(present: Tree, tree: Tree) -> Tree:
    """Return the updated Service `tree` with its second cluster IP added or removed if ipFamilyPolicy has changed.

    `present` is the Service before the update.
    """
    before = present.get("spec")
    spec = tree.get("spec")
    if not isinstance(before, dict) or not isinstance(spec, dict):
        return tree
    if "ipFamilyPolicy" in before:
        # The API server keeps the old ipFamilyPolicy if an update omits the field.
        spec = {"ipFamilyPolicy": before["ipFamilyPolicy"], **spec}
        tree = {**tree, "spec": spec}
    policy = spec.get("ipFamilyPolicy")
    ips = spec.get("clusterIPs")
    if (
        policy in (None, before.get("ipFamilyPolicy"))
        or not isinstance(ips, list)
        or not ips
        or ips[0] == "None"
    ):
        return tree
    return {**tree, "spec": {**spec, **_stacks(policy, "IPv6" if ":" in str(ips[0]) else "IPv4", ips)}}


def _stacks(policy: object, first: str, ips: Sequence[object]) -> dict[str, object]:
    """Return a Service's IP family fields for `policy`, given its primary family and its current cluster IPs."""
    if policy == _SINGLE:
        return {"ipFamilyPolicy": policy, "ipFamilies": [first], "clusterIPs": [*ips[:1]]}
    second = "IPv4" if first == "IPv6" else "IPv6"
    both = [*ips, _IPS[second]][:2]
    return {"ipFamilyPolicy": policy, "ipFamilies": [first, second], "clusterIPs": both}
