"""Defines a mark: the reporter sets `Ready` to False on a dead node's Pod, with its own reason. Pure.

The admission policy (manifests/reporter.yaml) must use the same reasons, label and prefix as this module.
"""

from typing import Final, NamedTuple

from cluster.eventreasons import OnNode

DEAD: Final = OnNode.NODE_DECLARED_DEAD.value
"""The `reason` in the condition `Ready` of a Pod that the reporter has marked, and in the Event on its Node."""
RETURNED: Final = OnNode.NODE_ANSWERS_AGAIN.value
"""The `reason` in the condition `Ready` of a Pod that the reporter has restored, and in the Event on its Node.

The kubelet clears it from the Pod within 10 s.
"""
LABEL: Final = "vipring.io/mark-unready"
"""The label by which a Pod opts in to ("true") or out of ("false") being marked as not ready.

With "true", sticky sessions do not delay its mark, and a volume claim or an unsuitable owner does not prevent it.
"""
POLICY_PREFIX: Final = "vipring-reporter:"
"""The prefix of the admission policy's rejections, which distinguishes them from those of RBAC or a webhook."""
MANAGED_BY: Final = "endpointslice.kubernetes.io/managed-by=endpointslice-controller.k8s.io"
"""Selects the EndpointSlices that follow the readiness of Pods."""


class Mark(NamedTuple):
    """The data that any replica needs to restore a Pod that was marked as not ready.

    It is stored as `key=value` words in the message of the condition `Ready`. `boot` is the last boot ID from the
    node's speaker. `pod_since` and `node_since` are the lastTransitionTime of the Pod's and the Node's `Ready` before
    the mark. `boot_id` is the Node's status.nodeInfo.bootID, which unlike `boot` comes from the authenticated API.
    """

    boot: str = ""
    pod_since: str = ""
    node_since: str = ""
    boot_id: str = ""

    def message(self) -> str:
        """Format the message for the Pod's condition `Ready`, with all fields as `key=value`."""
        fields = " ".join(f"{key}={value}" for key, value in zip(_KEYS, self, strict=True))
        return f"vipring found this Pod's node dead. {fields}"

    @classmethod
    def parse(cls, message: str) -> Mark:
        """Parse a condition's message, up to the length that the admission policy allows. Missing fields are empty."""
        words = message[:_MESSAGE_LENGTH].split()
        fields = {key: value for key, _, value in (word.partition("=") for word in words)}
        return cls(*(fields.get(key, "") for key in _KEYS))


_MESSAGE_LENGTH: Final = 1024
_KEYS: Final = ("boot", "podReadySince", "nodeReadySince", "nodeBootID")
