"""What a move consists of, and which rights that takes. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from typing_extensions import override

from vipring.kube.objects import BINDINGS, ROLES, Ref, Tree, ref_of
from vipring.migrate.announcements import Baseline, StatusTerms
from vipring.migrate.frrk8s import NODE_STATE, SESSION_STATE

STEADY_S: Final = 3.0
"""How long sessions must last. A router may accept a session, and end it when the routes arrive."""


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
    """Give the fields that a move has written to the field manager `heir`, or to nobody if that is empty."""

    ref: Ref
    heir: str


@dataclass(frozen=True, slots=True)
class Patch:
    """A merge patch."""

    ref: Ref
    body: Tree


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete an object if it is there. With `orphan` its Pods stay, with `wait` the move goes on only when it is gone."""

    ref: Ref
    orphan: bool = False
    wait: bool = True


@dataclass(frozen=True, slots=True)
class Clear:
    """Delete all objects of a kind in a namespace."""

    ref: Ref


@dataclass(frozen=True, slots=True)
class Observed:
    """Wait until Kubernetes has seen a DaemonSet's new template. Before that, a deleted Pod comes back as it was.

    Wait also until at most `spared` of its nodes lack a Pod: where new Pods are refused, no further one may be deleted.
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
        """The field selector. Pods that have ended, evicted ones for example, can stay for days."""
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
    """Wait until one of these Pods is ready.

    A speaker of vipring has a `port`. It must also have its BGP sessions, and the nodes of `ring` in its ring.
    """

    pods: Pods
    ring: tuple[str, ...] = ()
    port: int = 0


@dataclass(frozen=True, slots=True)
class Established:
    """Wait until the frr-k8s in this namespace has a node's BGP sessions. MetalLB's speaker is ready without them."""

    namespace: str
    node: str


Action = Put | Create | HandOver | Patch | Delete | Clear | Observed | End | Gone | Ready | Established


class Step(NamedTuple):
    """Actions that the user sees as one."""

    title: str
    actions: list[Action]

    @property
    def only_waits(self) -> bool:
        """Whether it only waits for Pods and their sessions."""
        return all(isinstance(action, Ready | Established) for action in self.actions)


@dataclass(slots=True)
class Move:
    """What was found, what the user should know, and what is to be done. With a refusal nothing may be done."""

    found: str = ""
    notes: list[str] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    speakers: Pods | None = None
    """The speakers of both programs."""
    terms: StatusTerms = StatusTerms()  # noqa: RUF009 - a tuple
    baseline: Baseline = field(default_factory=Baseline)
    secrets: set[str] = field(default_factory=set, repr=False)
    """Keys and passwords that a message of the API server may quote."""
    helm_values: dict[str, str] = field(default_factory=dict)
    """What an upgrade of the release to vipring's chart needs."""

    @property
    def actions(self) -> list[Action]:
        """Those of all steps."""
        return [action for step in self.steps for action in step.actions]

    def step(self, title: str, actions: list[Action]) -> None:
        """Add a step, unless it has nothing to do."""
        if actions:
            self.steps.append(Step(title, actions))


class Skipped(NamedTuple):
    """What the user has said not to wait for, and the architectures that their own image has."""

    nodes: Collection[str] = ()
    peers: Collection[str] = ()
    addresses: Collection[str] = ()
    architectures: Collection[str] = ()


class Right(NamedTuple):
    """A verb of RBAC on an object, or on all of a kind."""

    verb: str
    on: Ref
    subresource: str = ""

    @override
    def __str__(self) -> str:
        resource = f"{self.on.resource}/{self.subresource}".rstrip("/")
        return f"{self.verb} {resource}" + (self.on.namespace and f" in {self.on.namespace}")


def rights(action: Action) -> Iterator[Right]:
    """What an action takes, beside the rights to look at the cluster."""
    match action:
        case Put(tree, new):
            ref = ref_of(tree).collection
            yield from (Right(verb, ref) for verb in ("get", "create" if new else "update"))
            if ref.kind in ROLES:
                yield Right("escalate", ref)
            if ref.kind in BINDINGS:
                yield Right("bind", Ref(tree["roleRef"]["kind"], ref.namespace))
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
        case Ready(pods, _, port):
            yield from [Right("get", Ref("Pod", pods.namespace), "proxy")] * bool(port)
