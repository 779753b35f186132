"""Recognises files that a GitOps tool has yet to decrypt or to fill in. Pure."""

import re
from collections.abc import Iterator
from itertools import chain
from typing import Final

from cluster.annotations import ADDRESS_ANNOTATIONS, POOL_ANNOTATIONS
from cluster.text import shown
from vipring.plan.apply import Tree, from_cluster, part

_SIGNATURES: Final = {
    b"$ANSIBLE_VAULT;": "Ansible Vault",
    b"\0GITCRYPT\0": "git-crypt",
    b"age-encryption.org/": "age",
    b"-----BEGIN AGE ENCRYPTED FILE-----": "age",
    b"-----BEGIN PGP MESSAGE-----": "PGP",
}
"""The bytes with which an encrypted file begins, and the tool that writes them."""
_PLACEHOLDER: Final = re.compile(r"\$\{[^{}]+\}|\{\{[^{}]+\}\}")


def encrypted_file(data: bytes) -> str | None:
    """Return an error if a file is encrypted as a whole."""
    tool = next((tool for signature, tool in _SIGNATURES.items() if data.startswith(signature)), None)
    return f"is encrypted by {tool}: decrypt it first" if tool else None


def encrypted_object(tree: Tree) -> str | None:
    """Return an error if SOPS has encrypted the values of an object."""
    if part(tree, "sops"):
        return "is encrypted by SOPS: decrypt it first, as in `sops --decrypt FILE | vipring plan -f -`"
    return None


def has_encrypted_kind(kind: str) -> bool:
    """Whether SOPS has encrypted even the kind, as it does by default."""
    return kind.startswith("ENC[")


def unfilled(kind: str, tree: Tree) -> str | None:
    """Return an error if a name, a Service's request, or a metallb.io resource's spec has a template's placeholder."""
    if from_cluster(tree):
        return None
    names = _texts("metadata", {key: part(tree, "metadata").get(key) for key in ("name", "namespace")})
    texts = _requests(tree) if kind == "Service" else _texts("spec", tree.get("spec"))
    for path, text in chain(names, texts):
        if _PLACEHOLDER.search(text):
            return f"{shown(path)}: has a template's placeholder, so render the file first"
    return None


def _requests(service: Tree) -> Iterator[tuple[str, str]]:
    annotations = part(part(service, "metadata"), "annotations")
    for key in (*ADDRESS_ANNOTATIONS, *POOL_ANNOTATIONS):
        yield from _texts(f"metadata.annotations.{key}", annotations.get(key))
    yield from _texts("spec.loadBalancerIP", part(service, "spec").get("loadBalancerIP"))


def _texts(path: str, value: object) -> Iterator[tuple[str, str]]:
    """Yield each string in a value with its path. A password is left out, because it may contain anything."""
    waiting = [(path, value)]
    while waiting:
        path, value = waiting.pop()
        if isinstance(value, str):
            yield path, value
        elif isinstance(value, list):
            waiting += reversed([(f"{path}[{index}]", entry) for index, entry in enumerate(value)])
        elif isinstance(value, dict):
            fields = [(f"{path}.{key}", inner) for key, inner in value.items() if key != "password"]
            waiting += reversed(fields)
