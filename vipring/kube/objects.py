"""Helpers for Kubernetes objects as plain dicts, which keep unknown fields when `migrate` writes them back. Pure."""

from collections.abc import Iterable, Iterator, Mapping
from copy import deepcopy
from typing import Any, Final, NamedTuple, override

from cluster.config.resources.kinds import BGP_STATUS, GROUP, KINDS, L2_STATUS
from speaker.decide.protocols import BGP, LAYER2

Tree = dict[str, Any]

CRD: Final = "CustomResourceDefinition"
WEBHOOKS: Final = "ValidatingWebhookConfiguration"
ROLES: Final = ("ClusterRole", "Role")
BINDINGS: Final = ("ClusterRoleBinding", "RoleBinding")
LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
REVISION: Final = "vipring.io/revision"
"""A label on the Pods that `vipring migrate` creates. Its value changes with the image and the manifest."""
STATUS_KINDS: Final = {LAYER2: L2_STATUS.name, BGP: BGP_STATUS.name}

_DEEPEST_FIELDS: Final = 100
_VERSIONS: Final = {
    **dict.fromkeys(("Pod", "Service", "Secret", "ConfigMap", "Node", "Namespace", "ServiceAccount"), "v1"),
    **dict.fromkeys(("LimitRange", "ResourceQuota"), "v1"),
    **dict.fromkeys(("DaemonSet", "Deployment"), "apps/v1"),
    **dict.fromkeys(ROLES + BINDINGS, "rbac.authorization.k8s.io/v1"),
    **{kind.name: kind.api_version for kind in KINDS.values()},
    CRD: "apiextensions.k8s.io/v1",
    WEBHOOKS: "admissionregistration.k8s.io/v1",
    "EndpointSlice": "discovery.k8s.io/v1",
    "Lease": "coordination.k8s.io/v1",
    "AddressPool": "metallb.io/v1beta1",
    **dict.fromkeys(("FRRConfiguration", "FRRNodeState", "BGPSessionState"), "frrk8s.metallb.io/v1beta1"),
}
_PLURALS: Final = {kind.name: kind.plural for kind in KINDS.values()}
_COUNTERS: Final = ("deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation")


class Ref(NamedTuple):
    """A reference to a Kubernetes object, or to all objects of a kind if `name` is empty."""

    kind: str
    namespace: str = ""
    name: str = ""

    @property
    def api_version(self) -> str:
        """The apiVersion of this kind, such as apps/v1."""
        return _VERSIONS[self.kind]

    @property
    def resource(self) -> str:
        """The resource name as kubectl accepts it, such as daemonsets.apps."""
        plural = _PLURALS.get(self.kind, f"{self.kind.lower()}s")
        return f"{plural}.{self.api_version.rpartition('/')[0]}".rstrip(".")

    @property
    def collection(self) -> Ref:
        """A reference to all objects of this kind in this namespace."""
        return Ref(self.kind, self.namespace)

    @property
    def path(self) -> str:
        """The URL path of the object or collection on the API server."""
        root = "api" if self.api_version == "v1" else "apis"
        within = f"namespaces/{self.namespace}/" if self.namespace else ""
        return f"/{root}/{self.api_version}/{within}{self.resource.partition('.')[0]}/{self.name}".rstrip("/")

    def typed(self, items: Iterable[Tree]) -> list[Tree]:
        """Add apiVersion and kind to list items, from which the API server omits them, and bound their depth."""
        return [{"apiVersion": self.api_version, "kind": self.kind, **_shallow(item)} for item in items]

    @override
    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


Store = dict[Ref, Tree]


def _shallow(tree: Tree) -> Tree:
    """Empty an object's managedFields if they are nested too deeply for recursive code.

    A tenant can nest them 10,000 levels deep. If such an object is written back, the API server keeps its stored ones.
    """
    level = [entry.get("fieldsV1") or {} for entry in tree.get("metadata", {}).get("managedFields") or ()]
    for _ in range(_DEEPEST_FIELDS):
        level = [inner for fields in level for inner in fields.values() if inner and isinstance(inner, dict)]
        if not level:
            return tree
    return tree | {"metadata": tree["metadata"] | {"managedFields": []}}


def ref_of(tree: Tree) -> Ref:
    """Return the reference (kind, namespace and name) to an object."""
    return Ref(tree["kind"], tree["metadata"].get("namespace", ""), tree["metadata"]["name"])


def stored(trees: Iterable[Tree]) -> Store:
    """Index objects by kind, namespace and name."""
    return {ref_of(tree): tree for tree in trees}


def of_kind(store: Store, *kinds: str) -> Store:
    """Return the objects of the given kinds, grouped in the order of `kinds`."""
    return {ref: tree for kind in kinds for ref, tree in store.items() if ref.kind == kind}


def at(tree: Tree, *keys: str) -> Tree:
    """Return the nested dict at the path `keys`, or an empty dict if a key is missing."""
    for key in keys:
        tree = tree.get(key) or {}
    return tree


def labelled(tree: Tree, labels: Mapping[str, str]) -> bool:
    """Whether an object has all these labels."""
    return labels.items() <= at(tree, "metadata", "labels").items()


def bare(tree: Tree) -> Tree:
    """Return a copy of an object without status and cluster IPs.

    Of its metadata, only the name, namespace, labels and annotations remain.
    """
    copy = deepcopy({key: value for key, value in tree.items() if key != "status"})
    for counter in _COUNTERS:
        at(copy, "metadata", "annotations").pop(counter, None)
    kept = ("name", "namespace", "labels", "annotations")
    copy["metadata"] = {key: value for key in kept if (value := copy["metadata"].get(key))}
    if copy["kind"] == "Service" and copy["spec"].get("clusterIP") != "None":
        copy["spec"] = {key: value for key, value in copy["spec"].items() if not key.startswith("clusterIP")}
    return copy


def without_nulls(value: object) -> object:
    """Drop null fields recursively, as the API server would. A Helm chart passes on the nulls in its values."""
    if isinstance(value, dict):
        return {key: without_nulls(each) for key, each in value.items() if each is not None}
    return [*map(without_nulls, value)] if isinstance(value, list) else value


def has_patch(live: object, patch: object) -> bool:
    """Whether a merge patch would leave `live` as it is."""
    if isinstance(patch, dict):
        there = live if isinstance(live, dict) else {}
        return all(has_patch(there.get(key), value) for key, value in patch.items())
    return covers(live, patch)


def covers(live: object, wanted: object) -> bool:
    """Return whether `live` equals `wanted`, ignoring extra fields such as the API server's defaults."""
    if isinstance(live, dict) and isinstance(wanted, dict):
        return all(covers(live[key], value) if key in live else not value for key, value in wanted.items())
    if isinstance(live, list) and isinstance(wanted, list):
        return len(live) == len(wanted) and all(map(covers, live, wanted, strict=True))
    return live == wanted


def webhooks(cluster: Store, namespace: str, group: str = GROUP) -> list[Ref]:
    """The configurations whose webhooks all check this API group and are served from this namespace."""
    return [
        ref
        for ref, tree in of_kind(cluster, WEBHOOKS).items()
        if tree.get("webhooks")
        and all(
            at(hook, "clientConfig", "service").get("namespace") == namespace
            and any(group in rule["apiGroups"] for rule in hook.get("rules", ()))
            for hook in tree["webhooks"]
        )
    ]


def of_kubernetes(version: Tree) -> Iterator[str]:
    """Yield an error if this /version is older than Kubernetes 1.25, which the CRDs' validation rules need."""
    minor = str(version.get("minor")).rstrip("+")
    if minor.isdigit() and int(minor) < 25:
        yield f"this is Kubernetes 1.{minor}; vipring's CRDs need 1.25 or later"
