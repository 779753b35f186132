"""What a namespace's LimitRanges do to a new Pod, as in Kubernetes' plugin/pkg/admission/limitranger. Pure."""

from collections.abc import Iterator
from copy import deepcopy

from vipring.kube.objects import Ref, Store, Tree, at, of_kind
from vipring.migrate.quantities import Amounts, containers, of_container, of_pod, parsed, written


def defaulted(cluster: Store, pod: Tree) -> Tree:
    """Return a copy of a Pod's spec, with the requests and limits that the API server would add."""
    pod = deepcopy(pod)
    for container in containers(pod):
        limits = at(container, "resources", "limits")
        requests = limits | at(container, "resources", "requests")
        for _, rule in _rules(cluster, "Container"):
            limits = at(rule, "default") | limits
            requests = at(rule, "defaultRequest") | requests
        container["resources"] = {"limits": limits, "requests": requests}
    return pod


def violations(cluster: Store, part: str, pod: Tree) -> Iterator[str]:
    """Yield each way in which the Pod violates a LimitRange, with its remedy. `pod` must come from `defaulted`."""
    subjects = [
        ("Container", f"container {each.get('name')}", of_container(each)) for each in containers(pod)
    ]
    for kind, subject, amounts in [*subjects, ("Pod", f"{part}'s Pod", of_pod(pod))]:
        for ref, rule in _rules(cluster, kind):
            for field in ("min", "max", "maxLimitRequestRatio", "default"):
                for name, bound in at(rule, field).items():
                    if remedy := _remedy(field, name, bound, amounts):
                        yield f"{ref} rejects the {subject}, because {field}.{name} is {bound}: {remedy}"


def _rules(cluster: Store, kind: str) -> Iterator[tuple[Ref, Tree]]:
    for ref, tree in of_kind(cluster, "LimitRange").items():
        yield from ((ref, rule) for rule in at(tree, "spec").get("limits") or () if rule["type"] == kind)


def _remedy(field: str, name: str, quantity: str, amounts: Amounts) -> str:
    """Return how one bound must change to admit `amounts`, or "" if it admits them."""
    request = amounts.get(f"requests.{name}")
    limit = amounts.get(f"limits.{name}")
    bound = parsed(quantity)
    if field == "default":
        return f"raise it to {written(name, request)}" if request and limit == bound < request else ""
    if field == "min":
        if request is None:
            return f"remove it, since there is no {name} request"
        return f"lower it to {written(name, request)}" * (request < bound)
    if limit is None:
        return f"remove it, since there is no {name} limit"
    if field == "max":
        return f"raise it to {written(name, limit)}" * (limit > bound)
    if not request:
        return f"remove it, since there is no {name} request"
    return f"raise it to {-(-limit // request)}" * (limit > bound * request)
