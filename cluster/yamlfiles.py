"""How files of Kubernetes objects and kubeconfigs are read and written: YAML as the API server and kubectl take it."""

from __future__ import annotations

import contextlib
import re
import sys
from typing import ClassVar, Final

import yaml

from cluster.yamlbounds import BoundError, bounded

_LOADER: Final[type[yaml.SafeLoader]] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_WITH_COLONS: Final = ("tag:yaml.org,2002:str", re.compile(r"[-+]?[0-9][0-9_]*(?::[0-9]+)+(?:\.[0-9_]*)?$"))
"""Resolves scalars like the BGP community 64512:50 as strings, as kubectl does, and not as base-60 numbers."""
_TEXTS: Final = ("tag:yaml.org,2002:timestamp", "tag:yaml.org,2002:value")


class _Values:
    """A mixin that makes both YAML loaders read scalars like Kubernetes: unquoted timestamps and `=` are strings."""

    yaml_implicit_resolvers: ClassVar = {
        first: [rule for rule in (_WITH_COLONS, *rules) if rule[0] not in _TEXTS]
        for first, rules in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }

    def construct_object(self, node: yaml.Node, deep: bool = False) -> object:
        """Construct a node's value, and raise a YAMLError if it does not fit its tag, as in `!!bool x`.

        PyYAML itself raises various built-in exceptions in that case.
        """
        try:
            return super().construct_object(node, deep)  # type: ignore[misc]  # defined by the loader class
        except (ValueError, LookupError, AttributeError, TypeError):
            if node.tag == "tag:yaml.org,2002:int" and len(node.value) > (
                most := sys.int_info.default_max_str_digits
            ):
                raise BoundError(
                    node, f"a number must have at most {most} digits: text needs quotes"
                ) from None
            raise yaml.constructor.ConstructorError(
                None, None, "the value does not fit its tag", node.start_mark
            ) from None


class FileLoader(_Values, _LOADER):  # type: ignore[misc, valid-type]  # whichever PyYAML was built with
    """A YAML loader that raises yaml.YAMLError for any invalid input, and enforces `cluster.yamlbounds`.

    The error may quote the input, which could leak a token. `cluster.yamlerrors.yaml_problem` gives a safe message.
    """

    def __init__(self, stream: str | bytes) -> None:
        _check_bounds(stream, _LOADER)
        super().__init__(stream)


class _SlowLoader(_Values, yaml.SafeLoader):
    """A variant of `FileLoader` that uses PyYAML's pure-Python parser."""

    def __init__(self, stream: str | bytes) -> None:
        _check_bounds(stream, yaml.SafeLoader)
        super().__init__(stream)


class FileDumper(yaml.SafeDumper):
    """A YAML dumper that also quotes strings that kubectl would read as other types: `y`, `08`, `0o17`, `1e3`."""


FileDumper.add_implicit_resolver(
    "tag:yaml.org,2002:float",
    re.compile(r"(?:[yYnN]|[-+]?(?:0[bBoOxX][0-9a-fA-F_]+|[0-9_]*\.?[0-9_]*(?:[eE][-+]?[0-9]+)?))$"),
    list("yYnN+-.0123456789"),
)


def first_document(data: bytes) -> object:
    """Parse the first YAML document of a small file. Raises yaml.YAMLError.

    kubectl accepts an empty value before a comma, as in `{proxy-url:, server: x}`. PyYAML's C parser rejects that, so
    the Python parser is the fallback.
    """
    try:
        return next(yaml.load_all(data, Loader=FileLoader), None)
    except yaml.scanner.ScannerError as error:
        if error.problem != "found unexpected ':'":
            raise
        try:
            return next(yaml.load_all(data, Loader=_SlowLoader), None)
        except BoundError:
            raise
        except yaml.YAMLError:
            raise error from None


def _check_bounds(stream: str | bytes, parser: type[yaml.SafeLoader]) -> None:
    """Raise BoundError if a YAML text is nested too deeply, or its aliases expand to too much data.

    A syntax error ends the check silently. That is safe, because loading the text then fails at the same place.
    """
    with contextlib.suppress(yaml.reader.ReaderError, yaml.scanner.ScannerError, yaml.parser.ParserError):
        for _ in bounded(yaml.parse(stream, Loader=parser)):
            pass
