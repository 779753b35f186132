"""Builds the steps of a migration, which bring objects, controller and speakers to their target state. Pure."""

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
"""A placeholder for the REVISION label, which a rollback puts on unlabelled Pods that it still has to replace.

Without the label, a Pod would count as already restored.
"""


class Draft:
    """A migration being planned: the steps so far, and a model of the cluster after them.

    A method that returns actions also applies them to the model.

    `from_file` means a rollback to the manifest given with --to. An earlier run may have used a different manifest, so
    Pod templates are then compared in full. The templates in `metallb` must therefore include the API server's
    defaults.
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
        self.move.has_reporter = any(
            labelled(pod, {"component": "reporter"}) for pod in of_kind(cluster, "Pod").values()
        )
        self.step = self.move.step

    @property
    def has_session_states(self) -> bool:
        """Whether MetalLB will have an frr-k8s that reports its sessions."""
        known = self.cluster.keys() | stored(self._metallb.leftovers).keys()
        return self._metallb.mode == "frr-k8s" and frrk8s.SESSION_CRD in known

    def put(self, trees: Iterable[Tree]) -> list[Action]:
        """Return actions that create or replace each given object that is missing or different in the cluster."""
        actions: list[Action] = []
        for ref, tree in stored(trees).items():
            if ref not in self.cluster or bare(self.cluster[ref]) != tree:
                actions.append(Put(tree, new=ref not in self.cluster))
                self.cluster[ref] = tree
        return actions

    def delete(self, refs: Iterable[Ref], *, orphan: bool = False, wait: bool = True) -> list[Action]:
        """Return actions that delete each referenced object that exists."""
        actions: list[Action] = []
        for ref in refs:
            deleted = self.cluster.pop(ref, None)
            if deleted:
                actions.append(Delete(ref, orphan, wait))
        return actions

    def annotate(self, refs: Iterable[Ref], changes_for: Callable[[Tree], Tree]) -> list[Action]:
        """Return patches that apply the annotations from `changes_for` to each referenced object that exists."""
        actions: list[Action] = []
        for ref in refs:
            if ref in self.cluster and (changes := changes_for(self.cluster[ref])):
                actions.append(Patch(ref, {"metadata": {"annotations": changes}}))
                self.cluster[ref] = pruning.annotated(self.cluster[ref], changes)
        return actions

    def label_pods(self, wanted: Workload, program_in: Callable[[Tree], Workload]) -> None:
        """Add a step that labels the Pods of vipring's chart, or of a different MetalLB, for replacement.

        A rollback would otherwise treat these Pods as already restored, because they have no REVISION label.
        """
        live = Workload(self.cluster.get(wanted.ref, wanted.tree))
        another = not live.ours and (live.image != wanted.image or self._differs(wanted))
        actions: list[Action] = []
        for ref, pod in wanted.pods(self.cluster).items():
            if (another or program_in(pod).ours) and revision_of(pod) is None:
                actions.append(self._put_labels(ref, {REVISION: _UNKNOWN}))
        self.step(f"Label the Pods of {wanted.ref} that are to be replaced", actions)

    def _differs(self, wanted: Workload) -> bool:
        """Return whether `wanted` comes from the --to manifest and its Pod template differs from the cluster's."""
        live = self.cluster.get(wanted.ref, wanted.tree)
        return self._from_file and at(live, "spec", "template") != at(wanted.tree, "spec", "template")

    def _put_labels(self, ref: Ref, labels: dict[str, str]) -> Patch:
        tree = self.cluster[ref]
        self.cluster[ref] = tree | {
            "metadata": tree["metadata"] | {"labels": tree["metadata"]["labels"] | labels}
        }
        return Patch(ref, {"metadata": {"labels": labels}})

    def set_release_owner(self, owner: str, next_owner: str) -> list[Action]:
        """Return patches that change the `owner` label of the Helm release's records, to hide or restore the release.

        Helm finds its records by that label.
        """
        actions: list[Action] = []
        for ref, tree in of_kind(self.cluster, "Secret", "ConfigMap").items():
            if labelled(tree, {"owner": owner, "name": self._metallb.release}):
                actions.append(self._put_labels(ref, {"owner": next_owner}))
        return actions

    def give_back(self, fields: list[Action]) -> None:
        """Add the final steps, which return the objects to Helm, Argo CD or Flux.

        `fields` transfers field ownership.
        """
        self.step(
            "Let Argo CD and Flux prune MetalLB's objects again",
            self.annotate(list(self.cluster), pruning.restoration),
        )
        self.step("Let the next upgrade change the fields that this move has written", fields)
        self.step(
            f"Show the release {self._metallb.release} to Helm again",
            self.set_release_owner("vipring", "helm"),
        )
        self.step(f"Remove the Secret {SAVED}", self.delete([Ref("Secret", self._metallb.namespace, SAVED)]))

    def unite(self, rbac: Iterable[Tree]) -> list[Action]:
        """Return actions that merge the rules and subjects in `rbac` into the cluster's roles and bindings."""
        united = []
        for ref, tree in stored(rbac).items():
            key = "rules" if ref.kind in ROLES else "subjects"
            live = bare(self.cluster.get(ref, tree))
            there = live.get(key) or []
            united.append(live | {key: there + [item for item in tree.get(key) or () if item not in there]})
        return self.put(united)

    def narrow(self, rbac: Store, others: Store) -> list[Action]:
        """Return actions that write the roles and bindings in `rbac`, and delete any that are only in `others`."""
        actions = self.put(rbac.values())
        actions += self.delete(ref for ref in reversed(others) if ref not in rbac)
        return actions

    def replace_controller(self, wanted: Workload) -> None:
        """Add the step that replaces the controller.

        Two controllers must never allocate addresses at once. The step therefore uses the Recreate strategy, unless
        all old and new controllers require the Lease.
        """
        self.step(f"Replace the controller by {wanted.image}", self._put_deployment(wanted))

    def restore_webhook_server(self, wanted: Workload) -> None:
        """Add the steps that wait for frr-k8s's webhook server, and replace it if it differs from the --to manifest.

        Until that server is ready, the API server rejects the speakers' FRRConfigurations.
        """
        title = f"Wait for the webhook in {wanted.ref}"
        if self._from_file:
            self.label_pods(wanted, controller_in)
            if self._differs(wanted):
                title = f"Replace {wanted.ref}"
            self.step(title, self._put_deployment(wanted))
        elif not any(map(is_ready, wanted.pods(self.cluster).values())):
            self.step(title, [Ready(Pods(wanted.ref.namespace, wanted.selector))])

    def _put_deployment(self, wanted: Workload) -> list[Action]:
        pods = wanted.pods(self.cluster).values()
        live = Workload(self.cluster.get(wanted.ref, wanted.tree))
        shared = all(workload.requires_lease for workload in (wanted, live, *map(controller_in, pods)))
        strategy = at(wanted.tree, "spec", "strategy")
        actions = self._put_template(wanted, "strategy", strategy if shared else RECREATE)
        if actions and not shared:
            self.move.refusals += checks.of_controllers(self.cluster, wanted)
        if actions or not any(revision_of(pod) == wanted.revision and is_ready(pod) for pod in pods):
            actions.append(Ready(_pods(wanted)))
        return actions + self._strategy(wanted.ref, "strategy", strategy)

    def restore_speakers(self, skipped: Collection[str], troubled: Collection[str]) -> None:
        """Add the steps that restore MetalLB's speakers, passing `skipped` and `troubled` to `replace_speakers`.

        An earlier rollback with another --to manifest may have left frr-k8s Pods that hold BGP sessions. Each such Pod
        is kept until the speaker on its node is replaced.
        """
        daemons = [*map(Workload, self._metallb.frr_daemons)] if self._from_file else []
        for daemon in filter(self._differs, daemons):
            self.label_pods(daemon, speaker_in)
            observed = Observed(daemon.ref, spared=len(of_kind(self.cluster, "Node")))
            actions = self._put_template(daemon, "updateStrategy", _BY_HAND)
            self.step(f"Correct {daemon.ref}; no Pod is replaced yet", [*actions, observed])
        self.label_pods(self._metallb.speaker, speaker_in)
        self.replace_speakers(self._metallb.speaker, skipped, troubled)
        for daemon in daemons:
            self.step(
                f"Give {daemon.ref} its update strategy back",
                self._strategy(daemon.ref, "updateStrategy", at(daemon.tree, "spec", "updateStrategy")),
            )
        left = [ref for node in of_kind(self.cluster, "Node") for ref in self._surplus_frr(node.name)]
        self.step("Remove frr-k8s from the remaining nodes", self.delete(left, wait=False))

    def replace_speakers(self, wanted: Workload, skipped: Collection[str], troubled: Collection[str]) -> None:
        """Add the steps that replace the speakers one node at a time.

        Already replaced speakers are checked first. Next come unready speakers and those on `troubled` nodes, which
        lack a BGP session or an address. Healthy ones are last. On `skipped` nodes, the old Pod is deleted without
        waiting.
        """
        pods = {ref: pod for ref, pod in wanted.pods(self.cluster).items() if node_of(pod)}
        strategy = at(wanted.tree, "spec", "updateStrategy")
        if strategy.get("type") == _BY_HAND["type"]:
            strategy = at(self._metallb.daemon_set, "spec", "updateStrategy")
        any_old = any(revision_of(pod) != wanted.revision for pod in pods.values())
        self._write_speakers_template(
            wanted, len(set(skipped) - set(map(node_of, pods.values()))), any_old=any_old
        )
        up = {ref.name for ref, node in of_kind(self.cluster, "Node").items() if is_ready(node)} - set(
            skipped
        )
        working = up & {node_of(pod) for pod in pods.values() if is_ready(pod)}
        ring = tuple(sorted(working)) if wanted.ours and wanted.has_ring else ()
        unfinished = not covers(at(self.cluster[wanted.ref], "spec", "updateStrategy"), strategy)
        if strategy.get("type") == _BY_HAND["type"]:
            # An interrupted migration is normally recognised by the OnDelete strategy that it leaves behind. This
            # DaemonSet uses OnDelete anyway, so look for old or broken Pods instead.
            broken = any(node_of(pod) in (up - working) | (up & set(troubled)) for pod in pods.values())
            unfinished |= any_old or (broken and wanted.ours)
        unfinished |= any(map(revision_of, self._frr_pods()))

        def sort_key(ref: Ref) -> tuple[bool, bool, str]:
            pod = pods[ref]
            node = node_of(pods[ref])
            return revision_of(pod) != wanted.revision, is_ready(pod) and node not in troubled, node

        for ref in sorted(pods, key=sort_key):
            pod = pods[ref]
            old, _, node = sort_key(ref)
            ready: list[Action] = [Ready(_pods(wanted, node), ring, wanted.port if wanted.ours else 0)]
            if self.has_session_states and not wanted.ours:
                ready.append(Established(self._metallb.frr_configuration(node).namespace, node))
            if old and node not in up:
                self.step(
                    f"Delete the speaker on {node}, a node that is down or skipped", [Delete(ref, wait=False)]
                )
            elif old or (unfinished and node in up and not is_ready(pod)):
                self.move.refusals += checks.of_taints(self.cluster[Ref("Node", "", node)], wanted)
                frr = self._remove_or_restart_frr(wanted, node)
                self.step(f"Replace the speaker on {node}", [Delete(ref), *frr, *ready])
            elif unfinished and node in up:
                frr = []
                if wanted.ours or not self._frr_is_right(node):
                    frr = self._remove_or_restart_frr(wanted, node)
                self.step(f"Check the speaker on {node}", [*frr, *ready])
        self.step(
            f"Give {wanted.ref} its update strategy back",
            self._strategy(wanted.ref, "updateStrategy", strategy),
        )

    def _write_speakers_template(self, wanted: Workload, spared: int, *, any_old: bool) -> None:
        """Add the step that writes the speakers' new Pod template without replacing any Pod.

        The step waits until at most `spared` nodes lack a speaker Pod, because the cluster may be rejecting new Pods.
        """
        live = Workload(self.cluster.get(wanted.ref, wanted.tree))
        actions = self._put_template(wanted, "updateStrategy", _BY_HAND)
        # If a rollback has no Pod to replace, do not wait for the nodes that currently have no speaker Pod.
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
        """Return whether frr-k8s on `node` can be left as it is during a rollback.

        It must be restarted or removed if an earlier rollback installed it from another manifest. It must also be
        restarted if it is not ready, as when its BFD daemon started while vipring held the BFD ports.
        """
        pods = (pod for pod in self._frr_pods() if node_of(pod) == node)
        return all(is_ready(pod) and not revision_of(pod) for pod in pods) and not self._surplus_frr(node)

    def _surplus_frr(self, node: str) -> list[Ref]:
        """Return the FRRConfiguration and the orphaned frr-k8s Pods of `node`, if the --to manifest has no frr-k8s.

        An earlier rollback to a different manifest can leave them behind.
        """
        if not self._from_file or self._metallb.mode == FRR_K8S:
            return []
        refs = [self._metallb.frr_configuration(node)]
        if not any(FRR_K8S in ref.name for ref in of_kind(self.cluster, "DaemonSet")):
            pods = of_kind(self.cluster, "Pod")
            refs += [ref for ref in pods if FRR_K8S in ref.name and node_of(pods[ref]) == node]
        return [ref for ref in refs if ref in self.cluster]

    def _remove_or_restart_frr(self, wanted: Workload, node: str) -> list[Action]:
        """Return actions that remove frr-k8s from `node`, or restart it there during a rollback.

        Left running, frr-k8s would keep the node's BGP sessions and the BFD ports. After a rollback it must restart to
        bind those ports.
        """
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

    def _put_template(self, wanted: Workload, key: str, strategy: Tree) -> list[Action]:
        live = Workload(self.cluster.get(wanted.ref, {}))
        program = wanted.revision, wanted.ours, wanted.image
        if live.tree and (live.revision, live.ours, live.image) == program and not self._differs(wanted):
            return []
        return self.put([wanted.tree | {"spec": wanted.tree["spec"] | {key: strategy}}])

    def _strategy(self, ref: Ref, key: str, strategy: Tree) -> list[Action]:
        there = covers(at(self.cluster[ref], "spec", key), strategy)
        return [] if there else [Patch(ref, {"spec": {key: strategy}})]


def _pods(wanted: Workload, node: str = "") -> Pods:
    """Return a selector for the Pods that were created from the Pod template of `wanted`."""
    revision = f"{REVISION}={wanted.revision}" if wanted.revision else f"!{REVISION}"
    return Pods(wanted.ref.namespace, f"{wanted.selector},{revision}", node)
