"""The compatibility mode: which MetalLB version's election rules apply, so that all speakers elect the same owner. Pure.

A speaker derives it from the speaker Pods and the members' metadata. MetalLB's speakers send no metadata.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeVar

from typing_extensions import override

from cluster.flags import flags_of, is_on
from cluster.objects import Container, Pod
from cluster.text import shown
from election.order import Order
from gossip.meta import Meta
from speaker.options import ALWAYS, CORDON_FLAG, CORDON_VARIABLE
from speaker.ring.index import Index

T = TypeVar("T", bound=Pod)

CURRENT_SINCE: Final = (0, 11)
"""The first MetalLB that hashes the address (docs/internals/ring-mixed.md#election-order)."""
SERVING_SINCE: Final = (0, 13)
"""The first MetalLB for which an endpoint that is ending but still serves counts like a ready one."""

LABEL_SINCE: Final = (0, 14)
"""The first MetalLB for which the label node.kubernetes.io/exclude-from-external-load-balancers counts."""
NOBODY_ASKS: Final = "no speaker asks for another"
INHERITED: Final = (
    "the label exclude-from-external-load-balancers counts as it did for MetalLB, until all speakers are down at once: "
    f"remove --ignore-exclude-lb to keep it so, or write --ignore-exclude-lb={ALWAYS}"
)

_VERSION: Final = re.compile(r"v?(0)\.(\d{1,4})(?![0-9])")
"""Every MetalLB so far is 0.x. What else looks like a version is a mirror's own count."""
_OVER: Final = frozenset({"Succeeded", "Failed"})
_IGNORE_FLAG: Final = "ignore-exclude-lb"
_COMPONENT: Final = ("component", "app.kubernetes.io/component")


class Program(NamedTuple):
    """What the speaker of a pod runs. `version` is MetalLB's, None for vipring and where the image does not tell it; `order`
    is the flag that the speaker was started with, `names_config` whether it was told its ConfigMap, `told_to_ignore` whether it has
    the flag `--ignore-exclude-lb`, `always_ignores` whether with the value `always`. `heeds_cordon`: it has
    `--cordon-is-maintenance`, as a flag or as a variable with a literal value."""

    image: str
    ours: bool
    version: tuple[int, int] | None
    order: Order | None
    names_config: bool
    told_to_ignore: bool
    always_ignores: bool = False
    heeds_cordon: bool = False

    @property
    def serves_alike(self) -> bool:
        """Whether it is MetalLB since v0.13: where the image does not tell, by the flag that was dropped then."""
        if self.ours or self.version is None:
            return not self.ours and not self.names_config
        return self.version >= SERVING_SINCE

    @property
    def ignores_label(self) -> bool:
        """Whether the label that keeps a node from announcing counts for nothing there."""
        if self.ours or self.told_to_ignore:
            return self.told_to_ignore
        return self.names_config if self.version is None else self.version < LABEL_SINCE


class _Settings(NamedTuple):
    """The part of a member's metadata on which the mode depends. Most members have the same."""

    order: str
    order_given: bool
    reads_prefixes: bool
    ignores_label: bool
    always_ignores_label: bool
    label_inherited: bool
    heeds_cordon: bool

    @classmethod
    def of(cls, meta: Meta) -> _Settings:
        return cls(
            meta.order,
            meta.order_given,
            meta.lost is not None,
            meta.ignores_label,
            meta.always_ignores_label,
            meta.label_inherited,
            meta.heeds_cordon,
        )


class _Finding(NamedTuple):
    """A statement, such as `runs MetalLB 0.9`, about some speakers. `kind` is `member` or `pod`."""

    kind: str
    names: Collection[str]
    what: str


class _Choice(NamedTuple):
    """The chosen order, its reason, and the speakers that contradict this speaker's `--order`."""

    order: Order
    because: str
    against: tuple[SpeakerGroup, ...] = ()


class SpeakerGroup(NamedTuple):
    """Speakers (`who`) that share one finding (`what`)."""

    who: tuple[str, ...]
    what: str

    @override
    def __str__(self) -> str:
        others = len(self.who) - 1
        return f"{self.who[0]} {self.what}" + (f", like {others} more" if others else "")


@dataclass(frozen=True, slots=True)
class CompatibilityMode:
    """The election rules that apply, and why.

    `serving_alike`: terminating endpoints that still serve count as ready. `maintenance`: the maintenance label
    applies. `by_segment`: a node that has lost one segment may own addresses on the others. `ignores_label`: the
    exclude label does not apply (`--ignore-exclude-lb`). `heeds_cordon`: a cordon counts as maintenance. A label or
    a cordon applies only while every speaker in the ring honours it.

    `given`: the order comes from this speaker's own flag. `label_inherited`: the exclude label applies in spite of
    the flag, because it did for MetalLB. `unread` are the MetalLB speakers of unknown version, grouped by image.
    `against` are the speakers whose order contradicts this speaker's flag.
    """

    order: Order = Order.CURRENT
    serving_alike: bool = False
    maintenance: bool = True
    by_segment: bool = True
    ignores_label: bool = False
    because: str = NOBODY_ASKS
    given: bool = False
    unread: tuple[SpeakerGroup, ...] = ()
    against: tuple[SpeakerGroup, ...] = ()
    label_inherited: bool = False
    heeds_cordon: bool = False


def compatibility_mode(
    pods: Iterable[Pod],
    *,
    flag: Order | None = None,
    ignores_label: bool = False,
    members: Mapping[str, Meta | None] | None = None,
    before: Order = Order.CURRENT,
    always_ignores: bool = False,
    inherited: bool = False,
    heeds_cordon: bool = False,
) -> CompatibilityMode:
    """What counts with these speaker pods.

    The first of these that says something decides on the order: the flag `--order` here; the flag of another speaker, v0.9 before
    current; a pod with MetalLB before v0.11; what the ring, or this speaker itself, followed so far. So whoever joins takes over what
    the ring has, and the order stays when the last old speaker is gone.

    Args:
        pods: the speaker pods; those that have ended do not count.
        flag: the order that this speaker was started with, None without the flag.
        ignores_label: this speaker was started with `--ignore-exclude-lb`.
        members: what the other members that are present in the ring say of themselves, by name; None for a plain one. Without a
            ring the pods stand for them.
        before: the order that this speaker has followed so far.
        always_ignores: this speaker was started with `--ignore-exclude-lb=always`.
        inherited: `label_inherited` so far.
        heeds_cordon: this speaker was started with `--cordon-is-maintenance`.
    """
    speakers = SpeakerIndex(ring=members is not None)
    for pod in pods:
        speakers.set_pod(pod.metadata.name, pod)
    speakers.set_members(members or {}, members or ())
    return speakers.mode(
        flag=flag,
        ignores_label=ignores_label,
        before=before,
        always_ignores=always_ignores,
        inherited=inherited,
        heeds_cordon=heeds_cordon,
    )


class SpeakerIndex:
    """The speaker Pods and the members, grouped by what they run. The mode costs one step for each group.

    Without a `ring`, the Pods stand for the members.
    """

    def __init__(self, *, ring: bool) -> None:
        self._ring = ring
        self._running = Index[Program]()
        """By Pod, like the next two."""
        self._nodes = Index[str]()
        self._silent = Index[Program]()
        """The Pods whose speaker advertises no order: MetalLB's, and those of the first release."""
        self._settings = Index[_Settings]()
        """By member."""
        self._plain: set[str] = set()

    def set_pod(self, name: str, pod: Pod | None) -> None:
        """A speaker Pod was added or changed, or with None deleted."""
        self._running.put(
            name, program_of(pod) if pod is not None and pod.status.phase not in _OVER else None
        )
        self._nodes.put(name, pod.spec.node_name if pod is not None else None)
        self._update_silent(name)

    def set_members(self, members: Mapping[str, Meta | None], changed: Iterable[str]) -> None:
        """Read the `changed` names from the metadata of the other present members."""
        for name in changed:
            meta = members.get(name)
            self._settings.put(name, _Settings.of(meta) if meta is not None else None)
            (self._plain.add if meta is None and name in members else self._plain.discard)(name)
            for pod in self._nodes.names(name):
                self._update_silent(pod)

    def _update_silent(self, pod: str) -> None:
        node = self._nodes.values.get(pod, "")
        settings = self._settings.values.get(node)
        silent = not self._ring or node in self._plain or (settings is not None and not settings.order)
        self._silent.put(pod, self._running.values.get(pod) if silent else None)

    def mode(
        self,
        *,
        flag: Order | None,
        ignores_label: bool,
        before: Order,
        always_ignores: bool,
        inherited: bool,
        heeds_cordon: bool,
    ) -> CompatibilityMode:
        """The mode for these speakers. `compatibility_mode` describes the rules and the arguments."""
        running, silent, said = self._running.groups, self._silent.groups, self._settings.groups
        # Speakers of the first release say no order, and MetalLB's nothing at all.
        released = any(not meta.order for meta in said)
        plain = any(not program.ours for program in silent) or bool(self._plain)
        order, because, against = _order(flag, running, said, before)
        inherited = not always_ignores and _inherited(silent, said, released=released, so_far=inherited)
        ignored = (
            ignores_label
            or any(meta.ignores_label for meta in said)
            or any(one.ignores_label for one in silent)
        )
        return CompatibilityMode(
            order=order,
            serving_alike=released or any(program.serves_alike for program in silent),
            maintenance=not released and not plain,
            by_segment=all(meta.reads_prefixes for meta in said),
            ignores_label=ignored and not inherited,
            label_inherited=inherited,
            heeds_cordon=heeds_cordon and not plain and all(meta.heeds_cordon for meta in said),
            because=because,
            given=flag is not None,
            unread=_grouped(
                _Finding("pod", names, f"runs {shown(program.image)}")
                for program, names in running.items()
                if not program.ours and program.version is None
            ),
            against=against,
        )


def _inherited(
    silent: Collection[Program], metas: Collection[_Settings], *, released: bool, so_far: bool
) -> bool:
    """Whether the exclude label counts because it does or did for MetalLB (docs/decisions/034-the-exclude-label.md).

    Not beside a speaker that ignores it and does not give way: MetalLB's, one of the first release, or one that was told so.
    """
    if any(meta.always_ignores_label for meta in metas) or any(
        one.always_ignores or (one.ignores_label and (released or not one.ours)) for one in silent
    ):
        return False
    found = any(one.version is not None and not one.ignores_label for one in silent)
    return found or so_far or any(meta.label_inherited for meta in metas)


def _grouped(said: Iterable[_Finding]) -> tuple[SpeakerGroup, ...]:
    """One group for each distinct statement, in the order of their first speakers. Members sort before Pods."""
    found: dict[str, list[str]] = {}
    for kind, names, what in said:
        found.setdefault(what, []).extend(map(f"{kind} ".__add__, names))
    return tuple(sorted(SpeakerGroup(tuple(sorted(who)), what) for what, who in found.items()))


def _order(
    flag: Order | None,
    running: Mapping[Program, set[str]],
    metas: Mapping[_Settings, set[str]],
    before: Order,
) -> _Choice:
    """The order, who asks for it, and who follows another one than the flag here says."""
    flagged = {order: _flagged(order, running, metas) for order in Order}
    old = [
        _Finding("pod", names, f"runs MetalLB {program.version[0]}.{program.version[1]}")
        for program, names in running.items()
        if program.version is not None and program.version < CURRENT_SINCE
    ]
    if flag is Order.V09:
        return _Choice(flag, f"--order={flag}", _grouped(flagged[Order.CURRENT]))
    if flag is not None:
        return _Choice(flag, f"--order={flag}", _grouped(flagged[Order.V09]) + _grouped(old))
    followers = [
        _Finding("member", names, "follows it") for meta, names in metas.items() if meta.order == Order.V09
    ]
    for order, reasons in (
        (Order.V09, flagged[Order.V09]),
        (Order.CURRENT, flagged[Order.CURRENT]),
        (Order.V09, old or followers),
    ):
        if reasons:
            return _Choice(order, " ".join(min((kind, min(names), what) for kind, names, what in reasons)))
    if before is Order.V09:
        return _Choice(Order.V09, "it was followed so far")
    return _Choice(Order.CURRENT, NOBODY_ASKS)


def _flagged(
    order: Order, running: Mapping[Program, set[str]], metas: Mapping[_Settings, set[str]]
) -> list[_Finding]:
    """Other speakers that were started with this order. The ring tells it of those that have joined; released ones, which say
    nothing there, are known by their pods, and only v0.9 differs from what they do without a flag."""
    what = f"was started with --order={order}"
    by_ring = [
        _Finding("member", names, what)
        for meta, names in metas.items()
        if meta.order_given and meta.order == order
    ]
    by_pod = [
        _Finding("pod", names, what)
        for program, names in running.items()
        if order is Order.V09 and program.order is order
    ]
    return by_ring + by_pod


def speaker_pods(pods: Iterable[T]) -> list[T]:
    """Of any pods those of speakers, by the labels of MetalLB's manifests and of its chart: for `vipring plan`."""
    return [pod for pod in pods if any(pod.metadata.labels.get(label) == "speaker" for label in _COMPONENT)]


def speaker_of(pod: Pod) -> Container | None:
    """The container that is the speaker; None where none can be one."""
    containers = pod.spec.containers
    return (
        next(filter(_is_ours, containers), None)
        or next((one for one in containers if one.name == "speaker"), None)
        or next((one for one in containers if "speaker" in _name_and_tag(one.image)[0]), None)
        or (containers[0] if len(containers) == 1 else None)
    )


def program_of(pod: Pod) -> Program | None:
    """What the speaker of a pod runs; None where no container can be one."""
    chosen = speaker_of(pod)
    if chosen is None:
        return None
    ours = _is_ours(chosen)
    version = None if ours else version_of(chosen.image)
    flags = flags_of(chosen.command + chosen.args, () if ours else [_IGNORE_FLAG])
    always, order = flags.get(_IGNORE_FLAG) == ALWAYS, flags.get("order")
    return Program(
        image=chosen.image,
        ours=ours,
        version=version,
        order=Order(order) if order in set(Order) else None,
        names_config=any(name.startswith("config") for name in flags),
        told_to_ignore=always or is_on(flags, _IGNORE_FLAG),
        always_ignores=always,
        heeds_cordon=is_on(flags, CORDON_FLAG, default=chosen.variable(CORDON_VARIABLE) == "true"),
    )


def version_of(image: str) -> tuple[int, int] | None:
    """Major and minor version in an image's tag; None for a digest alone, `latest` and their like."""
    found = _VERSION.match(_name_and_tag(image)[1])
    return (int(found[1]), int(found[2])) if found is not None else None


def _name_and_tag(image: str) -> tuple[str, str]:
    """The last part of the name, without registry and its port, and the tag."""
    name, _, tag = image.partition("@")[0].rpartition("/")[2].partition(":")
    return name, tag


def _is_ours(container: Container) -> bool:
    """`vipring speaker`, whatever the image is called: MetalLB's speaker is a program of its own."""
    return container.args[:1] == ["speaker"] or container.command[1:2] == ["speaker"]
