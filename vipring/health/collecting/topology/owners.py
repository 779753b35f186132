"""Describes the workload of a Pod, and finds the tool that would undo a change of it. Pure."""

import re
from typing import Final

from msgspec.structs import replace

from cluster.objects import ObjectMeta
from vipring.health.collecting.facts import ENVOY, ingress_product
from vipring.health.collecting.topology.listed import Listed
from vipring.health.collecting.topology.traefik import TRAEFIK, has_config_file, names_resolver, runs_traefik
from vipring.health.topology import Owner
from vipring.kube.apitypes import PlacedPod, Workload
from vipring.kube.scheduling import OF_KUBERNETES, Placement, Taint, Toleration

RELEASE: Final = "meta.helm.sh/release-name"
FLUX_RELEASE: Final = "helm.toolkit.fluxcd.io/name"
_UNREACHABLE: Final = Taint(f"{OF_KUBERNETES}unreachable", "NoExecute")
_WITHOUT_DATA: Final = frozenset(
    {"configMap", "downwardAPI", "emptyDir", "hostPath", "image", "projected", "secret"}
)
"""The volume types that do not keep a second Pod from running. `Endpoint.volume` covers a writable hostPath."""
_SCRATCH: Final = re.compile(r"/\.?(tmp|temp|run|cache|logs?|shm)(/|$)")
"""The directories in which a program keeps nothing that another replica would miss."""


class Owners:
    """Finds workloads among the listed objects."""

    def __init__(self, listed: Listed) -> None:
        kinds = {"Deployment": listed.deployments, "DaemonSet": listed.daemon_sets}
        self._workloads = {(kind, each.metadata.key): each for kind in kinds for each in kinds[kind]}
        self._known: dict[tuple[str, str], Owner] = {}
        self._names_resolver = names_resolver(listed)
        self._unscaled = None if listed.autoscalers is None else ""
        self._autoscalers: dict[tuple[str, str], str] = {}
        for each in listed.autoscalers or ():
            meta = each.metadata
            target = each.spec.scale_target_ref
            # Name the autoscaler's owner if it has one, such as KEDA's ScaledObject, because the user must edit that.
            names = (f"{one.kind} {one.name}" for one in meta.owner_references)
            key = target.kind, f"{meta.namespace}/{target.name}"
            self._autoscalers[key] = next(names, f"HorizontalPodAutoscaler {meta.name}")

    def of(self, pod: PlacedPod) -> tuple[Owner, Workload | None]:
        """Return the Pod's workload, and its object if it is a Deployment or a DaemonSet. The former is cached."""
        meta = pod.metadata
        controllers = ((each.kind, each.name) for each in meta.owner_references if each.controller)
        kind, name = next(controllers, ("Pod", meta.name))
        stem, _, revision = name.rpartition("-")
        deployed = ("Deployment", f"{meta.namespace}/{stem}") in self._workloads
        if kind == "ReplicaSet" and revision == meta.labels.get("pod-template-hash") and deployed:
            kind = "Deployment"
            name = stem
        owner = Owner(kind=kind, namespace=meta.namespace, name=name, ingress=ingress_product(meta.labels))
        key = kind, f"{meta.namespace}/{name}"
        if (workload := self._workloads.get(key)) is None:
            return owner, None
        if key not in self._known:
            self._known[key] = self._described(owner, workload, self._autoscalers.get(key, self._unscaled))
        return self._known[key], workload

    def _described(self, owner: Owner, workload: Workload, autoscaler: str | None) -> Owner:
        template = workload.spec.template.spec
        (source, chart) = source_of(workload.metadata)
        ingress = TRAEFIK if runs_traefik(workload) else owner.ingress
        return replace(
            owner,
            ingress=ingress,
            replicas=workload.spec.replicas,
            editable=not workload.metadata.owner_references and owner.ingress != ENVOY,
            exclusive=_is_exclusive(workload),
            has_tolerations=bool(template.tolerations),
            sets_eviction=eviction(template) is not None,
            has_spread_constraints=bool(template.topology_spread_constraints),
            selector=workload.spec.selector or {},
            source=source,
            chart=chart,
            autoscaler=autoscaler,
            host_ports=template.host_network
            or any(port.host_port for each in template.containers for port in each.ports),
            local_data=not ingress and _has_local_data(workload),
            has_claim=any("persistentVolumeClaim" in each for each in template.volumes),
            may_use_acme=ingress == TRAEFIK and (self._names_resolver or has_config_file(workload)),
        )


def source_of(meta: ObjectMeta) -> tuple[str, str]:
    """Return `Owner.source` and `Owner.chart` for an object.

    Flux and Argo CD take precedence, because they run Helm.
    """
    labels = meta.labels
    notes = meta.annotations
    chart = re.sub(r"-v?\d+\.\d.*", "", labels.get("helm.sh/chart", ""))
    part = "values" if chart or labels.get("app.kubernetes.io/managed-by") == "Helm" else "manifests"
    if name := labels.get(FLUX_RELEASE):
        return f"the values of the HelmRelease {name}", chart
    if name := labels.get("kustomize.toolkit.fluxcd.io/name"):
        return f"the manifests of the Kustomization {name}", ""
    tracked = notes.get("argocd.argoproj.io/tracking-id", "").partition(":")[0]
    if name := tracked or labels.get("argocd.argoproj.io/instance"):
        return f"the {part} of the Application {name}", chart
    if name := notes.get(RELEASE):
        return f"the values of the release {name}", chart
    # Argo CD 2 leaves no other sign on its objects than this label, which `helm template` leaves too. So the forecast
    # prints no command for any object that has it: a missing command costs less than a failed upgrade.
    if name := labels.get("app.kubernetes.io/instance"):
        return f"the {part} from which {name} is installed", chart
    return ("the values of its chart", chart) if part == "values" else ("", "")


def eviction(pod: Placement) -> Toleration | None:
    """Return the Pod's toleration of an unreachable node, if any. Kubernetes uses the first that matches."""
    return next((each for each in pod.tolerations or () if each.tolerates(_UNREACHABLE)), None)


def _is_exclusive(deployment: Workload) -> bool:
    template = deployment.spec.template.spec
    strategy = deployment.spec.strategy
    variables = (one.name for each in template.containers for one in each.env or ())
    return (
        strategy.type == "Recreate"
        or (strategy.rolling_update is not None and strategy.rolling_update.max_surge in {0, "0%"})
        or any(each.startswith("TRAEFIK_") and "_ACME_" in each for each in variables)
        or any(_WITHOUT_DATA.isdisjoint(each) for each in template.volumes)
        or any(".acme." in flag for each in template.containers for flag in each.flags)
    )


def _has_local_data(deployment: Workload) -> bool:
    template = deployment.spec.template.spec
    empty = [each.get("name") for each in template.volumes if "emptyDir" in each]
    mounts = (one for each in template.containers for one in each.volume_mounts if not one.read_only)
    return any(each.name in empty and not _SCRATCH.search(each.mount_path) for each in mounts)
