"""What of a cluster's objects and logs may go into a bundle. Pure.

Only fields that are known to be harmless are kept. The secrets found in the rest are then hidden wherever a text quotes them.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Any, Final

import msgspec
import yaml

from cluster.config.configmap import parse_config
from cluster.errors import ConfigError
from vipring.doctor.facts import Container
from vipring.migrate.objects import Tree, at
from vipring.migrate.redaction import redacted, secrets_in

HIDDEN: Final = "(hidden)"
_ANNOTATIONS: Final = ("metallb.io/", "metallb.universe.tf/", "vipring.io/")
_VARIABLES: Final = ("METALLB_", "VIPRING_")
_PASSWORD: Final = re.compile(
    r"""password["']?[ \t]*:[ \t]*(?:"([^"\n]+)"|'([^'\n]+)'|([^\s,}]+))""", re.IGNORECASE
)
_TOKEN: Final = re.compile(r"eyJ[\w-]+\.[\w-]+\.[\w-]*")
"""A JSON Web Token, such as a service account's."""


def secrets_of(objects: Iterable[Tree]) -> set[str]:
    """The keys and passwords in these objects, also in a ConfigMap that is no valid YAML."""
    found: set[str] = set()
    for tree in objects:
        if tree["kind"] == "ConfigMap":
            text = at(tree, "data").get("config", "")
            found |= {"".join(forms) for forms in _PASSWORD.findall(text)}
            found |= secrets_in({"kind": "", "config": _configuration(text)})
        else:
            found |= secrets_in(tree)
    return found


def reduced(tree: Tree) -> Tree:
    """The part of an object that a bug report needs. It still has to pass `without`."""
    kind, metadata = tree["kind"], tree["metadata"]
    kept = {key: metadata[key] for key in ("name", "namespace", "labels") if key in metadata}
    kept["annotations"] = {
        key: value for key, value in at(metadata, "annotations").items() if key.startswith(_ANNOTATIONS)
    }
    if kind == "ConfigMap":
        body = {"config": _configuration(at(tree, "data").get("config", ""))}
    elif kind == "Pod":
        containers = [_container(each) for each in tree["spec"]["containers"]]
        body = {"spec": {"nodeName": tree["spec"].get("nodeName", ""), "containers": containers}}
    else:
        body = {"spec": at(tree, "spec"), "status": at(tree, "status")}
    return {"kind": kind, "metadata": kept, **body}


def _configuration(text: str) -> object:
    """Without comments. In one that is refused, a password may stand anywhere, such as under a misspelt key."""
    try:
        parse_config(text)
        return yaml.load(text, Loader=yaml.BaseLoader)  # noqa: S506 - this loader makes only strings
    except (ConfigError, yaml.YAMLError):
        return "(left out, because it is refused)"


def _container(tree: Tree) -> Tree:
    """Of other programs' arguments and variables, nobody knows which are secret."""
    kept: Tree = msgspec.to_builtins(msgspec.convert(tree, Container))
    words = [*tree.get("command", ()), *tree.get("args", ())]
    ours = bool({"speaker", "controller"} & {*words[:2]})
    for variable in kept.get("env") or ():
        if "value" in variable and not (ours and variable["name"].startswith(_VARIABLES)):
            variable["value"] = HIDDEN
    return kept if ours else {key: value for key, value in kept.items() if key not in {"command", "args"}}


def without(value: Any, secrets: Collection[str], *, sentences_only: bool = False) -> Any:
    """JSON data with the secrets hidden in its strings.

    `sentences_only` spares strings without a blank. They are names and states, which a short password must not garble.
    """
    if isinstance(value, str):
        return value if sentences_only and " " not in value else _TOKEN.sub(HIDDEN, redacted(value, secrets))
    if isinstance(value, dict):
        return {key: without(each, secrets, sentences_only=sentences_only) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [without(each, secrets, sentences_only=sentences_only) for each in value]
    return value
