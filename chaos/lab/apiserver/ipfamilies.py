"""The IP families of a Service: what its policy, its families and its cluster addresses say together. Pure.

Behaviour of kube-apiserver 1.34 (pkg/registry/core/service/storage/alloc.go). Addresses are allocated in services.py.
"""

from collections.abc import Sequence
from ipaddress import ip_address

from chaos.lab.apiserver.errors import Obj
from chaos.lab.apiserver.validate import Cause, bad, one_of

FIELDS = ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy")
"""What only a Service with cluster addresses has."""
_FAMILIES = ("IPv4", "IPv6")
_POLICIES = ("PreferDualStack", "RequireDualStack", "SingleStack")
_DUAL = "must be 'RequireDualStack' or 'PreferDualStack' when multiple"


def carry_over(spec: Obj, old: Obj) -> None:
    """An update that leaves out what the server filled in keeps it."""
    moved = spec.get("clusterIP") not in (None, "", old.get("clusterIP"))
    if moved and spec.get("clusterIPs") in (None, [], old.get("clusterIPs")):
        spec["clusterIPs"] = [spec["clusterIP"]]
    # The families follow from the addresses. A headless Service has none, and gets the default family again.
    for field in ("clusterIP", "clusterIPs", "ipFamilyPolicy"):
        if not spec.get(field) and old.get(field):
            spec[field] = old[field]


def settle(spec: Obj, old: Obj | None, served: Sequence[str]) -> list[Cause]:
    """Fill in the policy and the families, and drop the second address where the policy no longer wants it.

    `old` is the stored version, `served` are the cluster's families, the default first. Returns what is wrong.
    """
    if spec.get("clusterIP") and not spec.get("clusterIPs"):
        spec["clusterIPs"] = [spec["clusterIP"]]
    if spec["type"] == "ExternalName":
        why = "Forbidden: may not be set for ExternalName services"
        return [(f"spec.{field}", "FieldValueForbidden", why) for field in FIELDS[1:] if spec.get(field)]
    # Endpoints that somebody writes by hand may be of both families.
    by_hand = spec.get("clusterIP") == "None" and not spec.get("selector")
    if not spec.get("ipFamilyPolicy"):
        spec["ipFamilyPolicy"] = "RequireDualStack" if by_hand else "SingleStack"
    causes = _malformed(spec)
    if causes:
        return causes
    if old is not None:
        causes = _shrink(spec, old)
    causes += _too_many(spec)
    causes += _fill_families(spec, served)
    if not causes and not by_hand:
        causes = _not_served(spec, served)
    if not causes:
        _complete(spec, _FAMILIES if by_hand else served, served[0])
    return causes


def _malformed(spec: Obj) -> list[Cause]:
    causes: list[Cause] = []
    if spec["ipFamilyPolicy"] not in _POLICIES:
        causes.append(one_of("spec.ipFamilyPolicy", spec["ipFamilyPolicy"], _POLICIES))
    families = spec.get("ipFamilies") or []
    for at, family in enumerate(families):
        if family not in _FAMILIES:
            causes.append(one_of(f"spec.ipFamilies[{at}]", family, _FAMILIES))
        elif family in families[:at]:
            causes.append((f"spec.ipFamilies[{at}]", "FieldValueDuplicate", f'Duplicate value: "{family}"'))
    return causes + _malformed_addresses(spec.get("clusterIP"), spec.get("clusterIPs") or [], families)


def _malformed_addresses(first: str | None, addresses: list[str], families: list[str]) -> list[Cause]:
    field = "spec.clusterIPs"
    causes: list[Cause] = []
    if addresses and not first:
        causes.append(bad(field, addresses, "must be empty when `clusterIP` is not specified"))
    elif addresses and addresses[0] != first:
        causes.append(bad(field, addresses, "first value must match `clusterIP`"))
    if len(addresses) > 1 and "None" in addresses:
        return [*causes, bad(field, addresses, "'None' must be the first and only value")]
    if len(addresses) > 2:
        return [*causes, bad(field, addresses, "may only hold up to 2 values")]
    if addresses == ["None"]:
        return causes
    found = [_family(address) for address in addresses]
    if not all(found):
        why = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
        wrong = [(at, address) for at, address in enumerate(addresses) if not found[at]]
        return [*causes, *(bad(f"{field}[{at}]", address, why) for at, address in wrong)]
    if len(set(found)) < len(found):
        causes.append(bad(field, addresses, "may specify no more than one IP for each IP family"))
    for at, (family, wanted) in enumerate(zip(found, families, strict=False)):
        if family != wanted:
            why = f"expected an {wanted} value as indicated by `ipFamilies[{at}]`"
            causes.append(bad(f"{field}[{at}]", addresses[at], why))
    return causes


def _family(address: str) -> str:
    try:
        return f"IPv{ip_address(address).version}"
    except ValueError:
        return ""


def _shrink(spec: Obj, old: Obj) -> list[Cause]:
    """To give up the second family takes the policy SingleStack, and that alone is enough."""
    causes: list[Cause] = []
    for field, what in (("clusterIPs", "cluster IP"), ("ipFamilies", "IP family")):
        now = spec.get(field) or []
        before = old.get(field) or []
        if spec["ipFamilyPolicy"] == "SingleStack":
            if now == before:
                spec[field] = now[:1]
        elif 0 < len(now) < len(before):
            why = f"must be 'SingleStack' to release the secondary {what}"
            causes.append(bad("spec.ipFamilyPolicy", spec["ipFamilyPolicy"], why))
    return causes


def _too_many(spec: Obj) -> list[Cause]:
    """Two of anything under SingleStack."""
    if spec["ipFamilyPolicy"] != "SingleStack":
        return []
    return [
        bad("spec.ipFamilyPolicy", "SingleStack", f"{_DUAL} {what} are specified")
        for field, what in (("clusterIPs", "cluster IPs"), ("ipFamilies", "IP families"))
        if len(spec.get(field) or []) == 2
    ]


def _fill_families(spec: Obj, served: Sequence[str]) -> list[Cause]:
    """Add the families that only the addresses tell. Returns what is wrong with them."""
    addresses = spec.get("clusterIPs") or []
    families = list(spec.get("ipFamilies") or [])
    causes: list[Cause] = []
    for at in range(len(families), len(addresses) if addresses != ["None"] else 0):
        family = _family(addresses[at])
        families.append(family)
        if family not in served:
            causes.append(
                bad(f"spec.clusterIPs[{at}]", addresses, f"{family} is not configured on this cluster")
            )
    spec["ipFamilies"] = families
    return causes


def _not_served(spec: Obj, served: Sequence[str]) -> list[Cause]:
    causes: list[Cause] = []
    if spec["ipFamilyPolicy"] == "RequireDualStack" and len(served) < 2:
        why = "this cluster is not configured for dual-stack services"
        causes.append(bad("spec.ipFamilyPolicy", "RequireDualStack", why))
    return causes + [
        bad(f"spec.ipFamilies[{at}]", family, "not configured on this cluster")
        for at, family in enumerate(spec["ipFamilies"])
        if family not in served
    ]


def _complete(spec: Obj, possible: Sequence[str], default: str) -> None:
    families = spec["ipFamilies"] or [default]
    if spec["ipFamilyPolicy"] != "SingleStack":
        families = [*families, *(family for family in possible if family not in families)]
    spec["ipFamilies"] = families
