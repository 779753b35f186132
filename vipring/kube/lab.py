"""Prevents `drill` and `doctor --connect` from connecting to a `vipring lab` test cluster from outside it.

A lab's addresses exist only in its network namespaces. From anywhere else, connections would follow the machine's
default route. The lab therefore records its client namespace in a kubeconfig extension (chaos/lab/kubeconfig.py).
"""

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
    """The network namespace from which a local test cluster's addresses are reachable.

    `network` is the target of /proc/self/ns/net there. `enter` is the command prefix that runs a program in it.
    """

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
    """Return an error message if the cluster is a local lab and this process is outside its client namespace.

    The message includes the command to use instead. No packet is sent.
    """
    paths = kubeconfig_paths(where.kubeconfig, os.environ)
    labs = dict(lab for path in paths for lab in _labs(path))
    try:
        client = labs.get(kubeconfig_access(paths, where.context, os.environ).server) if labs else None
    except CredentialsError:
        return None  # The calling command reports the error when it loads the kubeconfig.
    if client is None or client.network == _own_network():
        return None
    command = shlex.join([*client.enter, sys.executable, *sys.orig_argv[1:]])
    return (
        "this cluster is a lab, and only its client reaches its addresses: nothing was sent. Run the command there:\n"
        f"  {shown(command, len(command))}"
    )


def _labs(path: Path) -> Iterator[tuple[str, _Client]]:
    """Yield (server URL, client namespace) for each local test cluster in a kubeconfig.

    A pipe is skipped, because it can be read only once.
    """
    try:
        document = first_document(read_bytes(path)) if path.is_file() else None
        entries = msgspec.convert(document, _Kubeconfig).clusters
    except OSError, yaml.YAMLError, RecursionError, msgspec.ValidationError:
        return
    for entry in entries:
        try:
            cluster = msgspec.convert(entry, _Entry).cluster
            for each in cluster.extensions or ():
                if each.name == EXTENSION:
                    yield cluster.server.rstrip("/"), msgspec.convert(each.extension, _Client)
        except msgspec.ValidationError:
            continue  # This kubeconfig entry was not written by `vipring lab`.


def _own_network() -> str | None:
    try:
        return os.readlink("/proc/self/ns/net")
    except OSError:
        return None
