"""Writes kubeconfigs for the lab's API servers."""

from __future__ import annotations

import base64
import json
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


def write_private(path: Path, text: str) -> None:
    """Write a file that only its owner may read."""
    path.touch(mode=0o600)
    path.write_text(text, encoding="utf-8")
