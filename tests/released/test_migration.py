"""Today's `vipring migrate` goes on from what a release's migration has left, with its Secret `vipring-migration`.

`record_migration.py` made the files. A release is left out if its Secret equals that of the release before it.
"""

import base64
import gzip
import json

import msgspec
import pytest

from chaos import released
from tests.released.storedfiles import commits_with, read_objects
from tests.unit.vipring.migrate.installations import Installation
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.kube.objects import CRD, Ref, of_kind, ref_of, stored
from vipring.migrate.metallb import saved

METALLB = Installation(16, helm=True, mode="frr-k8s")
SECRET = Ref("Secret", METALLB.namespace, "vipring-migration")


@pytest.fixture(params=sorted({*commits_with("migration"), released.LATEST}))
def paper(request):
    made = Paper(METALLB)
    made.objects = of_kind(made.objects, CRD) | of_kind(SHIPPED, CRD)
    made.objects |= stored(read_objects(f"migration-{request.param}"))
    return made


def content(paper):
    """The Secret's document, read without vipring's code."""
    return json.loads(gzip.decompress(base64.b64decode(paper.objects[SECRET]["data"]["metallb.json.gz"])))


def test_the_secret_opens_whole(paper):
    metallb = saved(paper.objects, METALLB.namespace)
    assert msgspec.to_builtins(metallb) == {"status_protocols": []} | content(paper)
    assert metallb.title == "MetalLB 0.16 (frr-k8s) from the Helm release metallb in metallb-system"


def test_an_upgrade_keeps_the_secret_and_lets_the_controllers_roll(paper):
    secret = paper.objects[SECRET]
    move = paper.forward("mirror/vipring:1")
    assert not move.refusals
    paper.take(move.actions)
    assert paper.images() == ["mirror/vipring:1"] * 4
    assert paper.objects[SECRET] == secret
    assert paper.controller.tree["spec"]["strategy"]["type"] == "RollingUpdate"


def test_a_rollback_brings_back_every_saved_object(paper):
    document = content(paper)
    trees = [document["daemon_set"], document["deployment"]]
    for field in ("rbac", "crds", "webhooks", "leftovers", "frr_daemons"):
        assert document[field]
        trees += document[field]
    move = paper.back()
    assert not move.refusals
    paper.take(move.actions)
    assert [paper.objects.get(ref_of(tree)) for tree in trees] == trees
    assert {image.partition("/")[0] for image in paper.images()} == {"metallb"}
    assert SECRET not in paper.objects
