"""Deployments and DaemonSets."""

from chaos.lab.objects.base import Meta, Object
from chaos.lab.objects.pods import PodTemplate


class LabelSelector(Object, frozen=True):
    """A selector of workloads; matchExpressions are not offered."""

    match_labels: dict[str, str] = {}


class RollingUpdate(Object, frozen=True):
    """maxUnavailable and maxSurge, numbers or percentages."""

    max_unavailable: int | str = "25%"
    max_surge: int | str = "25%"


class Strategy(Object, frozen=True):
    """strategy of a Deployment, updateStrategy of a DaemonSet."""

    type: str = "RollingUpdate"
    rolling_update: RollingUpdate = RollingUpdate()


class DeploymentSpec(Object, frozen=True):
    """Deployment.spec."""

    replicas: int = 1
    selector: LabelSelector = LabelSelector()
    template: PodTemplate = PodTemplate()
    strategy: Strategy = Strategy()
    paused: bool = False


class Deployment(Object, frozen=True):
    """An apps/v1 Deployment."""

    metadata: Meta = Meta()
    spec: DeploymentSpec = DeploymentSpec()


class DaemonSetSpec(Object, frozen=True):
    """DaemonSet.spec."""

    selector: LabelSelector = LabelSelector()
    template: PodTemplate = PodTemplate()
    update_strategy: Strategy = Strategy()


class DaemonSet(Object, frozen=True):
    """An apps/v1 DaemonSet."""

    metadata: Meta = Meta()
    spec: DaemonSetSpec = DaemonSetSpec()
