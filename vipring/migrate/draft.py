"""A move while it is planned: the actions that bring objects, the controller and the speakers to their goal. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Final

from vipring.kube.objects import (
    REVISION,
    ROLES,
    Ref,
    Store,
    Tree,
    at,
    bare,
    covers,
    labelled,
    of_kind,
    stored,
)
from vipring.migrate import checks, frrk8s, pruning, routers
from vipring.migrate.metallb import FRR_K8S, SAVED, MetalLB
from vipring.migrate.steps import (
    Action,
    Delete,
    End,
    Established,
    Move,
    Observed,
    Patch,
    Pods,
    Put,
    Ready,
)
from vipring.migrate.workloads import (
    RECREATE,
    Workload,
    controller_in,
    is_ready,
    node_of,
    revision_of,
    speaker_in,
)

_BY_HAND: Final = {"type": "OnDelete"}
_UNKNOWN: Final = "unknown"
"""The label REVISION of Pods that no move has made, during a way back."""


class Draft:
    """The steps so far, and the cluster as they leave it. A method that returns actions counts them as taken.

    With `from_file`, an earlier run may have had another file. Pod templates are then compared whole,
    so those of `metallb` must have the API server's defaults.
    """

    def __init__(self, cluster: Store, metallb: MetalLB, *, from_file: bool = False) -> None:
        self._from_file = from_file
        self.cluster = dict(cluster)
        self._metallb = metallb
        pods = metallb.speaker.pods(cluster)
        ours = sum(speaker_in(pod).ours for pod in pods.values())
        self.move = Move(f"{metallb.title}; {ours} of {len(pods)} speakers run vipring")
        self.move.speakers = Pods(metallb.namespace, metallb.speaker.selector)
        self.move.terms = routers.status_terms(cluster, metallb)
        self.step = self.move.step

    @property
    def has_session_states(self) -> bool:
        """Whether MetalLB will have an frr-k8s that reports its sessions."""
        known = self.cluster.keys() | stored(self._metallb.leftovers).keys()
        return self._metallb.mode == "frr-k8s" and frrk8s.SESSION_CRD in known

    def put(self, trees: Iterable[Tree]) -> list[Action]:
        """Write those that differ."""
        actions: list[Action] = []
        for ref, tree in stored(trees).items():
            if ref not in self.cluster or bare(self.cluster[ref]) != tree:
                actions.append(Put(tree, new=ref not in self.cluster))
                self.cluster[ref] = tree
        return actions

    def delete(self, refs: Iterable[Ref], *, orphan: bool = False, wait: bool = True) -> list[Action]:
        """Delete those that exist."""
        return [Delete(ref, orphan, wait) for ref in refs if self.cluster.pop(ref, None)]

    def annotate(self, refs: Iterable[Ref], changes_for: Callable[[Tree], Tree]) -> list[Action]:
        """Change the annotations of those that exist."""
        actions: list[Action] = []
        for ref in refs:
            if ref in self.cluster and (changes := changes_for(self.cluster[ref])):
                actions.append(Patch(ref, {"metadata": {"annotations": changes}}))
                self.cluster[ref] = pruning.annotated(self.cluster[ref], changes)
        return actions

    def label(self, wanted: Workload, program_in: Callable[[Tree], Workload]) -> None:
        """A way back takes Pods without a label for its own. Label those of vipring's chart, or of another MetalLB."""
        live = Workload(self.cluster.get(wanted.ref, wanted.tree))
        another = not live.ours and (live.image != wanted.image or self._differs(wanted))
        actions: list[Action] = []
        for ref, pod in wanted.pods(self.cluster).items():
            if (another or program_in(pod).ours) and revision_of(pod) is None:
                actions.append(self._labelled(ref, {REVISION: _UNKNOWN}))
        self.step(f"Label the Pods of {wanted.ref} that are to be replaced", actions)

    def _differs(self, wanted: Workload) -> bool:
        """Whether the file has another Pod template than the cluster."""
        live = self.cluster.get(wanted.ref, wanted.tree)
        return self._from_file and at(live, "spec", "template") != at(wanted.tree, "spec", "template")

    def _labelled(self, ref: Ref, labels: dict[str, str]) -> Patch:
        tree = self.cluster[ref]
        self.cluster[ref] = tree | {
            "metadata": tree["metadata"] | {"labels": tree["metadata"]["labels"] | labels}
        }
        return Patch(ref, {"metadata": {"labels": labels}})

    def release(self, owner: str, next_owner: str) -> list[Action]:
        """Helm finds the records of a release by the label `owner`."""
        actions: list[Action] = []
        for ref, tree in of_kind(self.cluster, "Secret", "ConfigMap").items():
            if labelled(tree, {"owner": owner, "name": self._metallb.release}):
                actions.append(self._labelled(ref, {"owner": next_owner}))
        return actions

    def give_back(self, fields: list[Action]) -> None:
        """The last steps, after which Helm, Argo CD or Flux manage the objects again."""
        self.step(
            "Let Argo CD and Flux prune MetalLB's objects again",
            self.annotate(list(self.cluster), pruning.restoration),
        )
        self.step("Let the next upgrade change the fields that this move has written", fields)
        self.step(f"Show the release {self._metallb.release} to Helm again", self.release("vipring", "helm"))
        self.step(f"Remove the Secret {SAVED}", self.delete([Ref("Secret", self._metallb.namespace, SAVED)]))

    def unite(self, rbac: Iterable[Tree]) -> list[Action]:
        """Add these rules and subjects to those that are there."""
        united = []
        for ref, tree in stored(rbac).items():
            key = "rules" if ref.kind in ROLES else "subjects"
            live = bare(self.cluster.get(ref, tree))
            there = live.get(key) or []
            united.append(live | {key: there + [each for each in tree.get(key) or () if each not in there]})
        return self.put(united)

    def narrow(self, rbac: Store, others: Store) -> list[Action]:
        """Leave only the first of two sets of roles and bindings."""
        return self.put(rbac.values()) + self.delete(ref for ref in reversed(others) if ref not in rbac)

    def controller(self, wanted: Workload) -> None:
        """Two controllers must never give out addresses at once: hence Recreate, unless all of them require the Lease."""
        self.step(f"Replace the controller by {wanted.image}", self._deployment(wanted))

    def webhook_server(self, wanted: Workload) -> None:
        """Until it is ready, the API server refuses the FRRConfigurations of the speakers."""
        title = f"Wait for the webhook in {wanted.ref}"
        if self._from_file and FRR_K8S in wanted.ref.name:
            self.label(wanted, controller_in)
            self.step(f"Replace {wanted.ref}" if self._differs(wanted) else title, self._deployment(wanted))
        elif not any(map(is_ready, wanted.pods(self.cluster).values())):
            self.step(title, [Ready(Pods(wanted.ref.namespace, wanted.selector))])

    def _deployment(self, wanted: Workload) -> list[Action]:
        pods = wanted.pods(self.cluster).values()
        live = Workload(self.cluster.get(wanted.ref, wanted.tree))
        shared = all(each.requires_lease for each in (wanted, live, *map(controller_in, pods)))
        strategy = at(wanted.tree, "spec", "strategy")
        actions = self._template(wanted, "strategy", strategy if shared else RECREATE)
        if actions and not shared:
            self.move.refusals += checks.of_controllers(self.cluster, wanted)
        if actions or not any(revision_of(pod) == wanted.revision and is_ready(pod) for pod in pods):
            actions.append(Ready(_pods(wanted)))
        return actions + self._strategy(wanted.ref, "strategy", strategy)

    def speakers_back(self, skipped: Collection[str], troubled: Collection[str]) -> None:
        """MetalLB's speakers. The frr-k8s of another file may hold sessions, so each of its Pods stays until its node's turn."""
        daemons = [*map(Workload, self._metallb.frr_daemons)] if self._from_file else []
        for daemon in filter(self._differs, daemons):
            self.label(daemon, speaker_in)
            observed = Observed(daemon.ref, spared=len(of_kind(self.cluster, "Node")))
            self.step(
                f"Correct {daemon.ref}; no Pod is replaced yet",
                [*self._template(daemon, "updateStrategy", _BY_HAND), observed],
            )
        self.label(self._metallb.speaker, speaker_in)
        self.speakers(self._metallb.speaker, skipped, troubled)
        for daemon in daemons:
            self.step(
                f"Give {daemon.ref} its update strategy back",
                self._strategy(daemon.ref, "updateStrategy", at(daemon.tree, "spec", "updateStrategy")),
            )
        left = [ref for node in of_kind(self.cluster, "Node") for ref in self._surplus_frr(node.name)]
        self.step("Remove frr-k8s from the remaining nodes", self.delete(left, wait=False))

    def speakers(self, wanted: Workload, skipped: Collection[str], troubled: Collection[str]) -> None:
        """One node after the other. Those that are already replaced come first, then those that do not work anyway."""
        pods = {ref: pod for ref, pod in wanted.pods(self.cluster).items() if node_of(pod)}
        strategy = at(wanted.tree, "spec", "updateStrategy")
        if strategy.get("type") == _BY_HAND["type"]:
            strategy = at(self._metallb.daemon_set, "spec", "updateStrategy")
        any_old = any(revision_of(pod) != wanted.revision for pod in pods.values())
        self._speakers_template(wanted, len(set(skipped) - set(map(node_of, pods.values()))), any_old=any_old)
        up = {ref.name for ref, node in of_kind(self.cluster, "Node").items() if is_ready(node)} - set(
            skipped
        )
        working = up & {node_of(pod) for pod in pods.values() if is_ready(pod)}
        ring = tuple(sorted(working)) if wanted.ours and wanted.has_ring else ()
        unfinished = not covers(at(self.cluster[wanted.ref], "spec", "updateStrategy"), strategy)
        if strategy.get("type") == _BY_HAND["type"]:
            # The user's own strategy is that of a move, so only the Pods tell of one that has stopped.
            broken = any(node_of(pod) in (up - working) | (up & set(troubled)) for pod in pods.values())
            unfinished |= any_old or (broken and wanted.ours)
        unfinished |= any(map(revision_of, self._frr_pods()))

        def turn(ref: Ref) -> tuple[bool, bool, str]:
            pod, node = pods[ref], node_of(pods[ref])
            return revision_of(pod) != wanted.revision, is_ready(pod) and node not in troubled, node

        for ref in sorted(pods, key=turn):
            pod, (old, _, node) = pods[ref], turn(ref)
            ready: list[Action] = [Ready(_pods(wanted, node), ring, wanted.port if wanted.ours else 0)]
            if self.has_session_states and not wanted.ours:
                ready.append(Established(self._metallb.frr_configuration(node).namespace, node))
            if old and node not in up:
                self.step(
                    f"Delete the speaker on {node}, a node that is down or skipped", [Delete(ref, wait=False)]
                )
            elif old or (unfinished and node in up and not is_ready(pod)):
                self.move.refusals += checks.of_taints(self.cluster[Ref("Node", "", node)], wanted)
                self.step(f"Replace the speaker on {node}", [Delete(ref), *self._frr(wanted, node), *ready])
            elif unfinished and node in up:
                frr = self._frr(wanted, node) if wanted.ours or not self._frr_is_right(node) else []
                self.step(f"Check the speaker on {node}", [*frr, *ready])
        self.step(
            f"Give {wanted.ref} its update strategy back",
            self._strategy(wanted.ref, "updateStrategy", strategy),
        )

    def _speakers_template(self, wanted: Workload, spared: int, *, any_old: bool) -> None:
        """Write the template. No Pod may go while more than `spared` nodes lack one: new Pods may be refused."""
        live = Workload(self.cluster.get(wanted.ref, wanted.tree))
        actions = self._template(wanted, "updateStrategy", _BY_HAND)
        # A way back that deletes no Pod has no reason to wait for one.
        observed = Observed(wanted.ref, spared if wanted.ours or any_old else live.lacking)
        if wanted.ours and not live.ours and (why := checks.without_pod(live, spared)):
            self.move.refusals.append(why)
        if actions or any_old:
            self.step(
                f"Write {wanted.image} into {wanted.ref}; no Pod is replaced yet",
                [*actions, observed],
            )
        elif live.lacking > observed.spared:
            self.step("Wait until every node has a speaker", [observed])

    def _frr_pods(self) -> list[Tree]:
        daemons = map(Workload, self._metallb.frr_daemons)
        return [pod for daemon in daemons for pod in daemon.pods(self.cluster).values()]

    def _frr_is_right(self, node: str) -> bool:
        """It is not if it comes from another file, or if its BFD daemon has started beside vipring's."""
        pods = (pod for pod in self._frr_pods() if node_of(pod) == node)
        return all(is_ready(pod) and not revision_of(pod) for pod in pods) and not self._surplus_frr(node)

    def _surplus_frr(self, node: str) -> list[Ref]:
        """What another file has left on a node where this one has no frr-k8s: the configuration, and orphaned Pods."""
        if not self._from_file or self._metallb.mode == FRR_K8S:
            return []
        refs = [self._metallb.frr_configuration(node)]
        if not any(FRR_K8S in ref.name for ref in of_kind(self.cluster, "DaemonSet")):
            pods = of_kind(self.cluster, "Pod")
            refs += [ref for ref in pods if FRR_K8S in ref.name and node_of(pods[ref]) == node]
        return [ref for ref in refs if ref in self.cluster]

    def _frr(self, wanted: Workload, node: str) -> list[Action]:
        """frr-k8s would go on with the node's sessions, and it holds the ports of BFD. On the way back it starts again to get them."""
        actions = self.delete(
            [self._metallb.frr_configuration(node)] if wanted.ours else self._surplus_frr(node)
        )
        for daemon in map(Workload, self._metallb.frr_daemons):
            if wanted.ours:
                actions += self.delete(
                    ref for ref, pod in daemon.pods(self.cluster).items() if node_of(pod) == node
                )
            else:
                pods = Pods(daemon.ref.namespace, daemon.selector, node)
                actions += [End(pods), Ready(pods)]
        return actions

    def _template(self, wanted: Workload, key: str, strategy: Tree) -> list[Action]:
        live = Workload(self.cluster.get(wanted.ref, {}))
        program = wanted.revision, wanted.ours, wanted.image
        if live.tree and (live.revision, live.ours, live.image) == program and not self._differs(wanted):
            return []
        return self.put([wanted.tree | {"spec": wanted.tree["spec"] | {key: strategy}}])

    def _strategy(self, ref: Ref, key: str, strategy: Tree) -> list[Action]:
        there = covers(at(self.cluster[ref], "spec", key), strategy)
        return [] if there else [Patch(ref, {"spec": {key: strategy}})]


def _pods(wanted: Workload, node: str = "") -> Pods:
    """The Pods that are made from this template."""
    revision = f"{REVISION}={wanted.revision}" if wanted.revision else f"!{REVISION}"
    return Pods(wanted.ref.namespace, f"{wanted.selector},{revision}", node)
