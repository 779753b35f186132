"""The mark: a Pod's condition `Ready`, set to False with the reporter's reason. Pure.

The admission policy (manifests/reporter.yaml) names the same reasons, label and prefix.
"""

from __future__ import annotations

from typing import Final, NamedTuple

DEAD: Final = "NodeDeclaredDead"
"""The reason of a mark, and of the Event on its Node."""
RETURNED: Final = "NodeAnswersAgain"
"""The reason that a reporter leaves when it removes a mark, and that of the Event. The kubelet drops it within 10 s."""
LABEL: Final = "vipring.io/mark-unready"
"""On a Pod: "true" lets the reporter mark it whatever its owner and volumes are, and "false" forbids that."""
POLICY_PREFIX: Final = "vipring-reporter:"
"""Every refusal of the admission policy begins with this code, which tells it from a refusal by RBAC or a webhook."""
MANAGED_BY: Final = "endpointslice.kubernetes.io/managed-by=endpointslice-controller.k8s.io"
"""Selects the EndpointSlices that follow the readiness of Pods."""


class Mark(NamedTuple):
    """What any replica needs to remove a mark. It stands in the condition's message, as `key=value` words.

    `boot` is the node's last known boot. `pod_since` and `node_since` are the lastTransitionTime of the conditions `Ready`
    of Pod and Node before the mark. `boot_id` is the Node's status.nodeInfo.bootID, which unlike `boot` needs a login.
    """

    boot: str = ""
    pod_since: str = ""
    node_since: str = ""
    boot_id: str = ""

    def message(self) -> str:
        """The condition's message."""
        fields = " ".join(f"{key}={value}" for key, value in zip(_KEYS, self, strict=True))
        return f"vipring found this Pod's node dead. {fields}"

    @classmethod
    def parse(cls, message: str) -> Mark:
        """The inverse of `message`. A missing field is empty. No more is read than the admission policy allows."""
        words = message[:_MESSAGE_LENGTH].split()
        fields = {key: value for key, _, value in (word.partition("=") for word in words)}
        return cls(*(fields.get(key, "") for key in _KEYS))


_MESSAGE_LENGTH: Final = 1024
_KEYS: Final = ("boot", "podReadySince", "nodeReadySince", "nodeBootID")
