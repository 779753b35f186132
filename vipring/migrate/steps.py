"""The actions that make up a migration, and the RBAC permissions that each needs. Pure."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple, override

from vipring.kube.objects import BINDINGS, ROLES, Ref, Tree, ref_of
from vipring.migrate.announcements import Baseline, StatusTerms
from vipring.migrate.frrk8s import NODE_STATE, SESSION_STATE
from vipring.migrate.rollouts import Rollout

STEADY_S: Final = 3.0
"""How long a node's BGP sessions must stay established before the migration continues.

A router may accept a session, and then close it when the routes arrive.
"""


@dataclass(frozen=True, slots=True)
class Put:
    """Create an object, or replace it whole. An apply would leave the fields of other field managers."""

    tree: Tree
    new: bool


@dataclass(frozen=True, slots=True)
class Create:
    """Create an object unless it exists by then."""

    tree: Tree = field(repr=False)


@dataclass(frozen=True, slots=True)
class HandOver:
    """Transfer the fields that a migration wrote to the field manager `successor`, or disown them if that is empty."""

    ref: Ref
    successor: str


@dataclass(frozen=True, slots=True)
class Patch:
    """Apply a JSON merge patch to an object."""

    ref: Ref
    body: Tree


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete an object if it exists. `orphan` keeps its Pods, and `wait` blocks until the object is gone."""

    ref: Ref
    orphan: bool = False
    wait: bool = True


@dataclass(frozen=True, slots=True)
class Clear:
    """Delete all objects of a kind in a namespace."""

    ref: Ref


@dataclass(frozen=True, slots=True)
class Observed:
    """Wait until Kubernetes has observed a DaemonSet's new template, so that recreated Pods use it.

    Also wait until the number of nodes that lack their Pod is at most `spared`. This keeps the migration from deleting
    more Pods while the cluster rejects their replacements.
    """

    ref: Ref
    spared: int = 0


@dataclass(frozen=True, slots=True)
class Pods:
    """The Pods that a label selector finds, on one node or on all."""

    namespace: str
    labels: str
    node: str = ""

    @property
    def fields(self) -> str:
        """The field selector for the Pods.

        It excludes terminated ones, such as evicted Pods, which can stay for days.
        """
        return "status.phase!=Failed,status.phase!=Succeeded" + (self.node and f",spec.nodeName={self.node}")


@dataclass(frozen=True, slots=True)
class End:
    """Delete these Pods, and wait until they are gone."""

    pods: Pods


@dataclass(frozen=True, slots=True)
class Gone:
    """Wait until these Pods are gone."""

    pods: Pods


@dataclass(frozen=True, slots=True)
class Ready:
    """Wait until one of the selected Pods is ready.

    For a vipring speaker, `port` is the port of its /status endpoint; otherwise it is 0. A vipring speaker must also
    have its BGP sessions established, and see all nodes in `ring` as live members.
    """

    pods: Pods
    ring: tuple[str, ...] = ()
    port: int = 0


@dataclass(frozen=True, slots=True)
class Established:
    """Wait until frr-k8s has established a node's BGP sessions. MetalLB's speaker reports ready without them."""

    namespace: str
    node: str


@dataclass(frozen=True, slots=True)
class Admitted:
    """Wait until MetalLB's `webhooks` have their certificate, and answer a dry run of an update of `pool`.

    MetalLB's controller can be ready a minute earlier, because the kubelet mounts a new certificate late.
    """

    webhooks: Ref
    pool: Ref


Action = (
    Put | Create | HandOver | Patch | Delete | Clear | Observed | End | Gone | Ready | Established | Admitted
)


class Step(NamedTuple):
    """A group of migration actions that is shown to the user under one title."""

    title: str
    actions: list[Action]

    @property
    def only_waits(self) -> bool:
        """Whether the step only waits for Pods and their BGP sessions."""
        return all(isinstance(action, Ready | Established) for action in self.actions)


@dataclass(slots=True)
class Move:
    """A planned migration or rollback: the detected installation, notes for the user, and the steps.

    No step may be executed if there are `refusals`.
    """

    found: str = ""
    notes: list[str] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    speakers: Pods | None = None
    """Selects all speaker Pods, whether they run MetalLB or vipring."""
    terms: StatusTerms = StatusTerms()  # noqa: RUF009 - a NamedTuple is immutable
    baseline: Baseline = field(default_factory=Baseline)
    secrets: set[str] = field(default_factory=set, repr=False)
    """Keys and passwords to redact, because the API server's error messages may quote them."""
    helm_values: dict[str, str] = field(default_factory=dict)
    """The Helm values that must be set when the release is upgraded to vipring's chart."""
    rollouts: list[Rollout] = field(default_factory=list, repr=False)
    """The workloads whose Pods are replaced, by these steps or by Helm after them."""
    ending: set[Ref] = field(default_factory=set)
    """The Pods that end without a successor, and leave their share of a quota to the rollouts."""
    has_reporter: bool = False

    @property
    def creating(self) -> list[Rollout]:
        """The rollouts that create a Pod."""
        return [rollout for rollout in self.rollouts if rollout.replicas]

    @property
    def actions(self) -> list[Action]:
        """The actions of all steps, in order."""
        return [action for step in self.steps for action in step.actions]

    def step(self, title: str, actions: list[Action]) -> None:
        """Add a step, unless it has nothing to do."""
        if actions:
            self.steps.append(Step(title, actions))


class Skipped(NamedTuple):
    """The values of a migration's --skip flags.

    The migration does not wait for these `nodes`, BGP `peers` and `addresses`. `architectures` are CPU architectures
    for which it does not refuse nodes, because the user's own image supports them. `admission` leaves out the
    check that Kubernetes will create the new Pods.
    """

    nodes: Collection[str] = ()
    peers: Collection[str] = ()
    addresses: Collection[str] = ()
    architectures: Collection[str] = ()
    admission: bool = False


class Right(NamedTuple):
    """An RBAC permission: a verb on one object, or on all objects of a kind."""

    verb: str
    on: Ref
    subresource: str = ""

    @override
    def __str__(self) -> str:
        resource = f"{self.on.resource}/{self.subresource}".rstrip("/")
        return f"{self.verb} {resource}" + (self.on.namespace and f" in {self.on.namespace}")


def rights(action: Action) -> Iterator[Right]:
    """Yield the RBAC permissions that an action needs, in addition to read access for planning."""
    match action:
        case Put(tree, new):
            yield from _rights_to_put(tree, new=new)
        case Create(tree):
            yield Right("create", ref_of(tree).collection)
        case HandOver(ref):
            yield from (Right(verb, ref.collection) for verb in ("get", "patch"))
        case Patch(ref):
            yield Right("patch", ref.collection)
        case Delete(ref):
            yield from (Right(verb, ref.collection) for verb in ("get", "delete"))
        case Clear(ref):
            yield Right("deletecollection", ref)
        case Observed(ref):
            yield Right("get", ref.collection)
        case End(pods):
            yield from rights(Delete(Ref("Pod", pods.namespace)))
        case Gone(pods):
            yield Right("list", Ref("Pod", pods.namespace))
        case Established(namespace):
            yield from (Right("list", Ref(SESSION_STATE, namespace)), Right("patch", Ref(NODE_STATE)))
        case Admitted(webhooks, pool):
            yield from (Right("get", webhooks.collection), Right("patch", pool.collection))
        case Ready(pods, _, port):
            yield from [Right("get", Ref("Pod", pods.namespace), "proxy")] * bool(port)


def _rights_to_put(tree: Tree, *, new: bool) -> Iterator[Right]:
    ref = ref_of(tree).collection
    yield from (Right(verb, ref) for verb in ("get", "create" if new else "update"))
    if ref.kind in ROLES:
        yield Right("escalate", ref)
    if ref.kind in BINDINGS:
        yield Right("bind", Ref(tree["roleRef"]["kind"], ref.namespace))
