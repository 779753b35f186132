"""Kubernetes' resource quantities, and a Pod's total requests and limits. Pure."""

import math
import re
from fractions import Fraction
from typing import Final

from cluster.text import shown
from vipring.kube.objects import Tree, at
from vipring.migrate.errors import MigrateError

Amounts = dict[str, Fraction]
"""Cores and bytes, by the keys of a ResourceQuota, such as `limits.memory`."""

_UNITS: Final = {
    **{unit: Fraction(1000) ** power for power, unit in enumerate([*"num", "", *"kMGTPE"], -3)},
    **{f"{unit}i": Fraction(1024) ** power for power, unit in enumerate("KMGTPE", 1)},
}
_QUANTITY: Final = re.compile(rf"\+?((?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d\d?)?)({'|'.join(_UNITS)})")


def parsed(quantity: object) -> Fraction:
    """Return the exact value of a quantity, such as 50m or 1.5Gi. Raises MigrateError."""
    if found := _QUANTITY.fullmatch(str(quantity).strip()):
        return Fraction(found[1]) * _UNITS[found[2]]
    raise MigrateError(f"{shown(str(quantity))} is not a quantity; allowed: a number such as 2, 50m or 256Mi")


def written(key: str, amount: Fraction) -> str:
    """Return an amount of the resource `key` as a quantity, rounded up."""
    unit = "Mi" if key.endswith(("memory", "storage")) else "m" if amount.denominator > 1 else ""
    return f"{math.ceil(amount / _UNITS[unit])}{unit}"


def containers(pod: Tree) -> list[Tree]:
    """Return all containers of a Pod's spec."""
    return [*(pod.get("initContainers") or ()), *(pod.get("containers") or ())]


def of_container(container: Tree) -> Amounts:
    """Return a container's requests and limits."""
    return {
        f"{side}.{name}": parsed(value or 0)
        for side in ("requests", "limits")
        for name, value in at(container, "resources", side).items()
    }


def of_pod(pod: Tree) -> Amounts:
    """Return a Pod's peak requests and limits.

    An init container runs only together with the sidecars listed before it.
    """
    running: Amounts = {}
    peak: Amounts = {}
    for container in containers(pod):
        for key, amount in of_container(container).items():
            total = running.get(key, 0) + amount
            peak[key] = max(peak.get(key, total), total)
            if container in pod["containers"] or container.get("restartPolicy") == "Always":
                running[key] = total
    return peak | of_container(pod)
