"""The cases, and the commands that the manual gives for each way."""

from dataclasses import dataclass
from typing import Final, Literal

WAYS: Final = {
    # docs/helm.md, with frr-k8s
    "helm": {
        "there": (
            "vipring migrate --keep-helm --image $IMAGE --yes",
            "helm upgrade metallb $CHART -n metallb-system -f values.yaml $ASKED",
            "kubectl rollout status daemonset/metallb-speaker -n metallb-system",
        ),
        "back": (
            "kubectl scale deployment/metallb-controller --replicas=0 -n metallb-system",
            "kubectl wait --for=delete pod -l app.kubernetes.io/component=controller -n metallb-system",
            "helm rollback metallb 1 -n metallb-system",
            "kubectl scale deployment/metallb-controller --replicas=1 -n metallb-system",
        ),
    },
    # docs/helm.md, in FRR mode
    "upgrade": {
        "there": (
            "helm upgrade metallb $CHART -n metallb-system -f values.yaml $ASKED",
            "kubectl rollout status daemonset/metallb-speaker -n metallb-system",
        ),
        "back": (
            "kubectl scale deployment/metallb-controller --replicas=0 -n metallb-system",
            "kubectl wait --for=delete pod -l app.kubernetes.io/component=controller -n metallb-system",
            "helm rollback metallb 1 -n metallb-system",
            "kubectl scale deployment/metallb-controller --replicas=1 -n metallb-system",
        ),
    },
    # docs/migration.md
    "migrate": {
        "there": ("vipring migrate --dry-run --image $IMAGE", "vipring migrate --image $IMAGE --yes"),
        "back": ("vipring migrate --back --yes",),
    },
}
"""Lines for a shell. $IMAGE is vipring's, $CHART is its chart `metallb`, and $ASKED is the case's `asked`."""


@dataclass(frozen=True)
class Case:
    """One trip there and back. `asked` has Helm's arguments for the values that vipring tells this owner to add."""

    way: str
    session: Literal["ebgp", "ibgp"]
    mode: Literal["frr-k8s", "frr"] = "frr-k8s"
    asked: str = ""

    @property
    def values(self) -> str:
        """The owner's values.yaml. frr-k8s is the default of MetalLB's chart."""
        return (
            "{}" if self.mode == "frr-k8s" else "{frrk8s: {enabled: false}, speaker: {frr: {enabled: true}}}"
        )


CASES: Final = {
    "helm-ebgp": Case("helm", "ebgp"),
    "helm-ibgp": Case("helm", "ibgp", asked="--set speaker.defaultLocalPref=100"),
    "migrate-ebgp": Case("migrate", "ebgp"),
    "migrate-ibgp": Case("migrate", "ibgp"),
    "frr-mode": Case("upgrade", "ibgp", "frr"),
}
