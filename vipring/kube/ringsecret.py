"""Builds the Secret with the speakers' memberlist key, for the chart's hook, `vipring manifests` and its Job."""

import base64
import secrets

from speaker.options import SECRET_FILE
from vipring.kube.objects import Tree


def random_key() -> str:
    """Generate a memberlist key of 128 random bytes in base64, like `openssl rand -base64 128`."""
    return base64.b64encode(secrets.token_bytes(128)).decode()


def ring_secret(key: str, **metadata: str) -> Tree:
    """Return the manifest of a Secret that contains `key` as the memberlist key."""
    data = {SECRET_FILE: base64.b64encode(key.encode()).decode()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}
