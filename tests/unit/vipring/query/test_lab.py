"""Which kubeconfigs keep `drill` and `doctor --connect` from running here.

tests/lab/test_lab_traffic.py has a real lab.
"""

import json
import os
import shlex
import sys

import pytest

from chaos.lab.kubeconfig import kubeconfig_text, name_client
from tests.unit.vipring.fakeapi import kubeconfig
from vipring.kube.client import Where
from vipring.kube.lab import refusal

ENTER = ["nsenter", "--net=/a path/client"]


@pytest.fixture
def lab(tmp_path):
    path = tmp_path / "lab"
    path.write_text(kubeconfig_text("http://127.0.0.1:1", "", "token"))
    name_client(path, "net:[1]", ENTER)
    return path


def test_the_refusal_ends_with_this_command_in_the_client(lab, monkeypatch):
    monkeypatch.setattr(sys, "orig_argv", ["python", "bin/vipring", "drill", "--udp-question", "a b"])
    offered = shlex.split(refusal(Where(kubeconfig=str(lab))).splitlines()[-1])
    assert offered == [*ENTER, sys.executable, "bin/vipring", "drill", "--udp-question", "a b"]


def test_the_client_is_not_refused(lab):
    name_client(lab, os.readlink("/proc/self/ns/net"), ENTER)
    assert refusal(Where(kubeconfig=str(lab))) is None


def test_among_several_clusters_only_the_lab_is_refused(lab, tmp_path, monkeypatch):
    (tmp_path / "other").write_text(kubeconfig("http://127.0.0.1:2"))
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/other:{tmp_path}/missing:{lab}")
    assert refusal(Where()) is None
    assert refusal(Where(context="lab"))
    assert refusal(Where(context="no such context")) is None


def test_odd_entries_beside_the_lab_do_not_hide_it(lab):
    document = json.loads(lab.read_text())
    document["clusters"][0]["cluster"]["extensions"].insert(0, {"name": "other", "extension": [1]})
    document["clusters"][:0] = [None, {"name": "odd", "cluster": {"extensions": None}}]
    lab.write_text(json.dumps(document))
    assert refusal(Where(kubeconfig=str(lab)))


@pytest.mark.parametrize("text", ["", "{", "[1]", "clusters: 1"])
def test_a_broken_kubeconfig_is_left_to_the_command(tmp_path, text):
    (tmp_path / "config").write_text(text)
    assert refusal(Where(kubeconfig=str(tmp_path / "config"))) is None
