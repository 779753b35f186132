"""Reports keys that the ring accepts beside its own: those of a former secret, and those of older speakers. Pure."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.text import few
from vipring.health.catalog import Finding, finding
from vipring.health.snapshot import Snapshot, seconds_between
from vipring.health.wording.words import named, of_nodes

DELIVERY_S: Final = 180.0
"""How long after the first speaker the others may read a new secret. A kubelet takes up to two minutes to deliver it.

With a higher value, little time remains to repair a node before the others send with the new secret, after 300 s.
"""


def check_rotation(snapshot: Snapshot) -> Iterator[Finding]:
    """Report which speakers lack the new secret, or else for how long the former one is still accepted."""
    heard = snapshot.heard()
    secrets = {node: status.ring.secret for node, status in heard.items() if status.ring.secret is not None}
    ages_s = {
        node: seconds_between(secret.changed, heard[node].now)
        for node, secret in secrets.items()
        if secret.changed
    }
    if not ages_s:
        return
    newest = secrets[min(ages_s, key=ages_s.__getitem__)].fingerprint
    ahead = [node for node, secret in secrets.items() if secret.fingerprint == newest]
    behind = [node for node in secrets if node not in ahead]
    if not behind:
        left_s = max(seconds_between(heard[node].now, secrets[node].former_until) for node in ages_s)
        who = "all speakers" if len(ahead) == len(snapshot.speakers) else f"the speakers on {few(ahead)}"
        yield finding(
            "SecretRotation",
            "the ring's secret",
            f"{who} have read the new secret, and accept the former one for another {_minutes(left_s)}",
            "Nothing needs to be done.",
        )
        return
    age_s = max(ages_s.get(node, 0.0) for node in ahead)
    cause = f"a rotation is under way, and its speaker has not read the new secret, which {few(ahead)} got"
    if age_s < DELIVERY_S:
        remedy = (
            "Its kubelet delivers the secret within two minutes. Wait with `vipring status --wait-rotated`."
        )
        yield replace(of_nodes("SecretRotation", behind, cause, remedy), passing=True)
        return
    pods = (speaker.pod.name for speaker in snapshot.speakers if speaker.pod and speaker.node == behind[0])
    yield of_nodes(
        "SecretRotation",
        behind,
        f"{cause} {_minutes(age_s)} ago; without it, the speaker will lose contact with the others",
        f"Start the kubelet of {behind[0]} if it is down. Otherwise, restart the speaker with "
        f"`kubectl delete pod -n {snapshot.namespace} {next(pods, 'POD')}`.",
        severity="warning",
    )


def check_prefix_keys(snapshot: Snapshot) -> Iterator[Finding]:
    """Report the Pods for whose sake speakers accept the keys that are only the beginning of the secret."""
    secrets = (status.ring.secret for status in snapshot.heard().values())
    pods = sorted({pod for secret in secrets if secret is not None for pod in secret.prefix_keys_for})
    if pods:
        yield finding(
            "PrefixKeysInUse",
            named("Pod", pods),
            "it runs an older speaker, or has another image and is not in the ring; "
            "for its sake, the ring also accepts any secret with the same first 16 bytes",
            "Finish the upgrade or the move from MetalLB. If the Pod's node is gone for good, delete its Node.",
        )


def _minutes(seconds: float) -> str:
    return f"{max(1.0, seconds / 60):.0f} min"
