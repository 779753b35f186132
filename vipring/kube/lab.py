"""Keeps the connections of `drill` and `doctor --connect` inside `vipring lab`.

A lab's addresses exist only in its network namespaces. From any other, connections to them follow the machine's
default route. The lab therefore names its client in an extension of its kubeconfig (chaos/lab/kubeconfig.py).
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec
import yaml

from cluster.api.files import read_bytes
from cluster.api.kubeconfig import kubeconfig_access, kubeconfig_paths
from cluster.errors import CredentialsError
from cluster.text import shown
from cluster.yamlfiles import first_document
from vipring.kube.client import Where

EXTENSION: Final = "vipring.io/lab"


class _Client(msgspec.Struct, frozen=True):
    """`network` is what /proc/self/ns/net links to in the lab's client. `enter` stands before a command to run it there."""

    network: str
    enter: list[str]


class _Extension(msgspec.Struct, frozen=True):
    name: str = ""
    extension: object = None


class _Cluster(msgspec.Struct, frozen=True):
    server: str = ""
    extensions: list[_Extension] | None = None


class _Entry(msgspec.Struct, frozen=True):
    cluster: _Cluster = _Cluster()


class _Kubeconfig(msgspec.Struct, frozen=True):
    clusters: list[object] = []


def refusal(where: Where) -> str | None:
    """Why this process must not connect to the cluster's addresses, with the command that may. It sends nothing."""
    paths = kubeconfig_paths(where.kubeconfig, os.environ)
    labs = dict(lab for path in paths for lab in _labs(path))
    try:
        client = labs.get(kubeconfig_access(paths, where.context, os.environ).server) if labs else None
    except CredentialsError:
        return None  # The command says so, when it reads the kubeconfig itself.
    if client is None or client.network == _own_network():
        return None
    command = shlex.join([*client.enter, sys.executable, *sys.orig_argv[1:]])
    return (
        "this cluster is a lab, and only its client reaches its addresses: nothing was sent. Run the command there:\n"
        f"  {shown(command, len(command))}"
    )


def _labs(path: Path) -> Iterator[tuple[str, _Client]]:
    """The labs of one kubeconfig, by their servers. A pipe is left alone, because it can be read only once."""
    try:
        document = first_document(read_bytes(path)) if path.is_file() else None
        entries = msgspec.convert(document, _Kubeconfig).clusters
    except (OSError, yaml.YAMLError, RecursionError, msgspec.ValidationError):
        return
    for entry in entries:
        try:
            cluster = msgspec.convert(entry, _Entry).cluster
            for each in cluster.extensions or ():
                if each.name == EXTENSION:
                    yield cluster.server.rstrip("/"), msgspec.convert(each.extension, _Client)
        except msgspec.ValidationError:
            continue  # No lab wrote this entry.


def _own_network() -> str | None:
    try:
        return os.readlink("/proc/self/ns/net")
    except OSError:
        return None
