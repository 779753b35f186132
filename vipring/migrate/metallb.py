"""Finds MetalLB's objects in a cluster, and saves them in a Secret for a rollback. Pure."""

import base64
import gzip
import zlib
from typing import Final

import msgspec

from cluster.config.resources.kinds import CONFIGURING, GROUP, KINDS
from cluster.text import few
from vipring.kube import redaction
from vipring.kube.objects import (
    BINDINGS,
    CRD,
    ROLES,
    STATUS_KINDS,
    WEBHOOKS,
    Ref,
    Store,
    Tree,
    at,
    bare,
    of_kind,
    webhooks,
)
from vipring.migrate.errors import MigrateError
from vipring.migrate.workloads import Workload

SAVED: Final = "vipring-migration"
FRR_K8S: Final = "frr-k8s"
OLD_POOLS: Final = Ref(CRD, "", f"addresspools.{GROUP}")
CRDS: Final = (*(Ref(CRD, "", f"{kind.plural}.{GROUP}") for kind in KINDS.values()), OLD_POOLS)

_KEY: Final = "metallb.json.gz"
_RELIABLE_SINCE: Final = (0, 16)
"""The first MetalLB version with reliable status objects. Older speakers leave some that name the wrong node."""
_HTTPS_SINCE: Final = (0, 16)
_HOST_NAME: Final = "kubernetes.io/hostname"


class MetalLB(msgspec.Struct):
    """A MetalLB installation as it was before the migration. Later vipring versions must be able to decode it."""

    daemon_set: Tree
    deployment: Tree
    rbac: list[Tree] = []
    crds: list[Tree] = []
    webhooks: list[Tree] = []
    leftovers: list[Tree] = []
    """MetalLB's objects that are no longer needed once the last speaker is replaced."""
    frr_daemons: list[Tree] = []
    """The DaemonSets of frr-k8s, if only MetalLB uses it."""
    generations: dict[str, int] = {}
    """The `metadata.generation` of each configuration resource, so that a rollback can list the changed ones."""
    status_protocols: list[str] = []
    """The protocols for which MetalLB reliably writes a ServiceL2Status or ServiceBGPStatus per announcement.

    For these protocols, a Service without such an object is taken to be unannounced.
    """

    @property
    def speaker(self) -> Workload:
        """The speakers' DaemonSet."""
        return Workload(self.daemon_set)

    @property
    def controller(self) -> Workload:
        """The controller's Deployment."""
        return Workload(self.deployment)

    @property
    def namespace(self) -> str:
        """The namespace in which MetalLB runs."""
        return self.speaker.ref.namespace

    @property
    def mode(self) -> str:
        """MetalLB's BGP backend: `native`, `frr` or `frr-k8s`."""
        return self.speaker.mode

    @property
    def shows_sessions(self) -> bool:
        """Whether MetalLB's speaker Pods expose their BGP sessions in metrics that need no authentication."""
        return self.mode != FRR_K8S and (self.speaker.program.version or _HTTPS_SINCE) < _HTTPS_SINCE

    @property
    def monitors_frr_k8s(self) -> bool:
        """Whether MetalLB's chart has created the Service through which Prometheus scrapes frr-k8s."""
        return any(tree["metadata"]["name"].endswith(f"{FRR_K8S}-monitor-service") for tree in self.leftovers)

    @property
    def release(self) -> str:
        """The name of MetalLB's Helm release, or "" if Helm did not install it."""
        return _release(self.daemon_set)

    @property
    def title(self) -> str:
        """A description of the installation for the user: version, BGP backend, source and namespace."""
        version = self.speaker.program.version
        number = f"{version[0]}.{version[1]}" if version else "of unknown version"
        source = f"the Helm release {self.release}" if self.release else "manifests"
        return f"MetalLB {number} ({self.mode}) from {source} in {self.namespace}"

    def frr_configuration(self, node: str) -> Ref:
        """Return a reference to the FRRConfiguration that MetalLB's speaker on `node` writes for frr-k8s."""
        namespace = self.speaker.setting("frrk8s-namespace", "FRRK8S_NAMESPACE") or self.namespace
        return Ref("FRRConfiguration", namespace, f"metallb-{node}")

    def users_frr(self, cluster: Store) -> Store:
        """Return the user's own FRRConfigurations: those that were not written by a MetalLB speaker."""
        return {
            ref: tree
            for ref, tree in of_kind(cluster, "FRRConfiguration").items()
            if ref
            != self.frr_configuration(at(tree, "spec", "nodeSelector", "matchLabels").get(_HOST_NAME, ""))
        }

    def sparing_frr(self, cluster: Store) -> MetalLB:
        """Return this installation, with frr-k8s excluded from deletion if the user has FRRConfigurations for it."""
        if not self.users_frr(cluster):
            return self
        leftovers = [
            tree
            for tree in self.leftovers
            if tree["kind"] != WEBHOOKS and FRR_K8S not in tree["metadata"]["name"]
        ]
        return msgspec.structs.replace(self, frr_daemons=[], leftovers=leftovers)

    def is_bound_by(self, binding: Tree) -> bool:
        """Return whether a role binding names the service account of MetalLB's speakers or controller."""
        return any(
            each["name"] in (self.speaker.account, self.controller.account)
            and each.get("namespace", self.namespace) == self.namespace
            for each in binding.get("subjects") or ()
        )

    def secret(self) -> Tree:
        """Return the Secret that stores this installation, as gzipped JSON, for a rollback."""
        packed = base64.b64encode(gzip.compress(msgspec.json.encode(self), mtime=0)).decode()
        metadata = {"name": SAVED, "namespace": self.namespace}
        return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {_KEY: packed}}


def saved(cluster: Store, namespace: str) -> MetalLB | None:
    """Return the MetalLB installation that an earlier migration saved, or None. Raises MigrateError if corrupt."""
    secret = cluster.get(Ref("Secret", namespace, SAVED))
    return None if secret is None else unpacked(secret)


def unpacked(secret: Tree) -> MetalLB:
    """Decode the MetalLB installation that a migration saved in `secret`. Raises MigrateError if it is corrupt."""
    try:
        return msgspec.json.decode(gzip.decompress(base64.b64decode(secret["data"][_KEY])), type=MetalLB)
    except KeyError, ValueError, OSError, EOFError, zlib.error, msgspec.DecodeError:
        raise MigrateError(f"Secret {SAVED}: {_KEY} is not what `vipring migrate` wrote") from None


def secrets_in(tree: Tree) -> set[str]:
    """Return the keys and passwords in an object, including any inside a saved MetalLB installation."""
    if tree["kind"] == "Secret" and tree["metadata"]["name"] == SAVED:
        found = unpacked(tree)
        trees = (found.daemon_set, found.deployment, *found.leftovers, *found.frr_daemons)
        return set().union(*map(secrets_in, trees))
    return redaction.secrets_in(tree)


def speakers(cluster: Store) -> list[Workload]:
    """Return the DaemonSets that run speakers of MetalLB or vipring."""
    daemons = map(Workload, of_kind(cluster, "DaemonSet").values())
    return [each for each in daemons if "METALLB_NODE_NAME" in each.env or "node-name" in each.flags]


def workloads(cluster: Store, namespace: str) -> tuple[Workload, Workload]:
    """Return the speakers' DaemonSet and the controller's Deployment. Raises MigrateError if missing or ambiguous."""
    found = speakers(cluster)
    if not found:
        raise MigrateError(
            f"no DaemonSet of MetalLB's speakers in {namespace}: --namespace names another one"
        )
    if len(found) > 1:
        names = few(each.ref.name for each in found)
        raise MigrateError(f"the DaemonSets {names} all run speakers; allowed: one in a namespace")
    ref = Ref("Deployment", namespace, found[0].ref.name.removesuffix("speaker") + "controller")
    if ref not in cluster or not Workload(cluster[ref]).container:
        raise MigrateError(f"{found[0].ref} has no {ref} with a container `controller` beside it")
    return found[0], Workload(cluster[ref])


def generations(cluster: Store) -> dict[str, int]:
    """Return the `metadata.generation` of each configuration resource."""
    objects = of_kind(cluster, *(kind.name for kind in CONFIGURING))
    return {str(ref): tree["metadata"].get("generation", 0) for ref, tree in objects.items()}


def found_in(cluster: Store, speaker: Workload, controller: Workload) -> MetalLB:
    """Collect the objects of the MetalLB installation that `speaker` and `controller` belong to."""
    found = MetalLB(bare(speaker.tree), bare(controller.tree), generations=generations(cluster))
    prefix = speaker.ref.name.removesuffix("speaker")

    def take(*refs: Ref) -> list[Tree]:
        return [bare(cluster[ref]) for ref in dict.fromkeys(refs) if ref in cluster]

    found.status_protocols = status_protocols(cluster, speaker)
    found.rbac = take(*_rbac(cluster, found, prefix))
    found.crds = take(*(ref for ref in CRDS if ref != OLD_POOLS))
    found.webhooks = take(*webhooks(cluster, found.namespace))
    services = [hook["clientConfig"]["service"]["name"] for one in found.webhooks for hook in one["webhooks"]]
    found.leftovers = take(
        OLD_POOLS,
        *frr_scripts(found.namespace, prefix),
        Ref("Service", found.namespace, f"{prefix}speaker-frr-metrics"),
        *(Ref("Service", found.namespace, name) for name in (*services, "metallb-webhook-service")),
    )
    of_frr = [
        ref
        for ref, tree in of_kind(cluster, "DaemonSet", "Deployment", "Service").items()
        if FRR_K8S in ref.name and _release(tree) == found.release
    ]
    if found.mode == FRR_K8S and of_frr:
        found.frr_daemons = take(*(ref for ref in of_frr if ref.kind == "DaemonSet"))
        hooks = webhooks(cluster, found.namespace, f"frrk8s.{GROUP}")
        found.leftovers += take(*hooks, *(ref for ref in of_frr if ref.kind != "DaemonSet"))
    return found.sparing_frr(cluster)


def status_protocols(cluster: Store, speaker: Workload) -> list[str]:
    """Return the protocols whose announcements can be read from MetalLB's ServiceL2Status or ServiceBGPStatus."""
    reliable = (speaker.program.version or _RELIABLE_SINCE) >= _RELIABLE_SINCE
    return [protocol for protocol, kind in STATUS_KINDS.items() if reliable and of_kind(cluster, kind)]


def frr_scripts(namespace: str, prefix: str) -> list[Ref]:
    """Return references to the ConfigMap with FRR's startup files, as MetalLB and as Bitnami's chart name it."""
    return [Ref("ConfigMap", namespace, f"{name}frr-startup") for name in (prefix, f"{prefix}speaker-")]


def _release(tree: Tree) -> str:
    return str(at(tree, "metadata", "annotations").get("meta.helm.sh/release-name", ""))


def _rbac(cluster: Store, found: MetalLB, prefix: str) -> list[Ref]:
    """Find MetalLB's own roles and bindings by name. Any that the user added for its accounts are left alone."""
    names = {prefix + name for name in ("controller", "speaker", "pod-lister", "config-watcher")}
    owners = (prefix.rstrip("-"), f"{prefix}metallb-system", found.namespace)
    names |= {f"{owner}:{part}" for owner in owners for part in ("controller", "speaker")}
    bindings = [
        ref
        for ref, tree in of_kind(cluster, *BINDINGS).items()
        if ref.name in names and found.is_bound_by(tree)
    ]
    return [*(ref._replace(kind=ROLES[BINDINGS.index(ref.kind)]) for ref in bindings), *bindings]
