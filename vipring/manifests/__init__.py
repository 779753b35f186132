"""Locates the files of `manifests/`, which are in this package in a wheel and at the top level in a checkout."""

from pathlib import Path
from typing import Any, Final

import yaml

NAMESPACE: Final = "metallb-system"


def path(name: str) -> Path:
    """Where a manifest is. Raises FileNotFoundError if the installation lacks it."""
    package = Path(__file__).parent
    for directory in (package, package.parents[1] / "manifests"):
        if (directory / name).is_file():
            return directory / name
    raise FileNotFoundError(f"manifests/{name} is not installed with this vipring")


def documents(text: str) -> list[dict[str, Any]]:
    """The objects of a YAML text, without its empty documents."""
    return [document for document in yaml.safe_load_all(text) if document]
