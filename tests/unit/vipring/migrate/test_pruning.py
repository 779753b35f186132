"""What Argo CD and Flux may delete after a move."""

import pytest

from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import Paper
from vipring.kube.objects import Ref, at, bare, stored

SYNC = "argocd.argoproj.io/sync-options"
PRUNE = "kustomize.toolkit.fluxcd.io/prune"
FLUX = {"labels": {"kustomize.toolkit.fluxcd.io/name": "infra"}}
USERS = ("IPAddressPool", "L2Advertisement", "BGPPeer", "Node", "Pod")


def managed(marks):
    paper = Paper(Installation(15))
    paper.objects |= stored([thing("Namespace", "", "metallb-system")])
    for ref, tree in paper.objects.items():
        if ref.kind != "Pod":
            tree["metadata"] |= marks
    return paper


def lasting(paper):
    return {ref: bare(tree) for ref, tree in paper.lasting()[0].items()}


@pytest.mark.parametrize(
    ("marks", "tool", "key", "value"),
    [
        (
            {"annotations": {"argocd.argoproj.io/tracking-id": "lb"}},
            "Argo CD",
            SYNC,
            "Prune=false,Delete=false",
        ),
        ({"labels": {"app.kubernetes.io/instance": "lb"}}, "Argo CD", SYNC, "Prune=false,Delete=false"),
        ({"managedFields": [{"manager": "argocd-controller"}]}, "Argo CD", SYNC, "Prune=false,Delete=false"),
        ({"annotations": {SYNC: "Replace=true, Prune=confirm"}}, "Argo CD", SYNC, "Prune=false,Delete=false"),
        (FLUX, "Flux", PRUNE, "disabled"),
        (FLUX | {"annotations": {PRUNE: "enabled"}}, "Flux", PRUNE, "disabled"),
    ],
)
def test_all_but_the_users_resources_is_protected_until_the_way_back(marks, tool, key, value):
    paper = managed(marks)
    move = paper.forward()
    assert any(note.startswith(tool) for note in move.notes)
    paper.take(move.actions)
    for ref, tree in paper.objects.items():
        protected = at(tree, "metadata", "annotations").get(key, "").endswith(value)
        assert protected == (ref.kind not in USERS and ref.name != "vipring-migration"), ref
    assert not paper.forward().steps
    for taken in range(1, len(move.actions) + 1, 4):
        paper = managed(marks).take(move.actions[:taken])
        assert lasting(paper.take(paper.back().actions)) == lasting(managed(marks)), taken


def test_other_options_stay():
    paper = managed({"annotations": {SYNC: "Replace=true"}})
    speaker = paper.take(paper.forward().actions).speaker
    assert speaker.tree["metadata"]["annotations"][SYNC] == "Replace=true,Prune=false,Delete=false"


def test_a_namespace_of_flux_around_a_release_of_helm():
    paper = Paper(Installation(15, helm=True))
    paper.objects |= stored([thing("Namespace", "", "metallb-system", FLUX)])
    paper.speaker.tree["metadata"]["labels"] = {"app.kubernetes.io/instance": "metallb"}
    annotations = paper.take(paper.forward().actions).objects[Ref("Namespace", "", "metallb-system")][
        "metadata"
    ]["annotations"]
    assert (annotations[PRUNE], SYNC in annotations) == ("disabled", False)
