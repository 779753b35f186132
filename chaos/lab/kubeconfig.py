"""Writes kubeconfigs for the lab's API servers."""

import base64
import json
from collections.abc import Sequence
from pathlib import Path


def kubeconfig_text(url: str, ca_pem: str, token: str | Path) -> str:
    """A kubeconfig (JSON, which is YAML) with a token, or with the file that holds one."""
    cluster = {"server": url}
    if ca_pem:
        cluster["certificate-authority-data"] = base64.b64encode(ca_pem.encode()).decode()
    user = {"tokenFile" if isinstance(token, Path) else "token": str(token)}
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "lab", "cluster": cluster}],
        "users": [{"name": "lab", "user": user}],
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "lab"}}],
        "current-context": "lab",
    }
    return json.dumps(document, indent=2) + "\n"


def name_client(path: Path, network: str, enter: Sequence[str]) -> None:
    """Add the lab's client to a kubeconfig: its network namespace, and the words that run a command in it.

    `drill` and `doctor --connect` then refuse to run elsewhere (vipring/kube/lab.py).
    """
    document = json.loads(path.read_text(encoding="utf-8"))
    (entry,) = document["clusters"]
    client = {"network": network, "enter": list(enter)}
    entry["cluster"]["extensions"] = [{"name": "vipring.io/lab", "extension": client}]
    write_private(path, json.dumps(document, indent=2) + "\n")


def write_private(path: Path, text: str) -> None:
    """Write a file that only its owner may read."""
    path.touch(mode=0o600)
    path.write_text(text, encoding="utf-8")
