"""How files of Kubernetes objects and kubeconfigs are read and written: YAML as the API server and kubectl take it."""

import contextlib
import re
import sys
from typing import Any, ClassVar, Final, override

import yaml
from yaml.composer import Composer, ComposerError

from cluster.yamlbounds import BoundError, bounded

_LOADER: Final[type[yaml.SafeLoader]] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_STRING: Final = "tag:yaml.org,2002:str"
_WITH_COLONS: Final = (_STRING, re.compile(r"[-+]?[0-9][0-9_]*(?::[0-9]+)+(?:\.[0-9_]*)?$"))
"""Resolves scalars like the BGP community 64512:50 as strings, as kubectl does, and not as base-60 numbers."""
_TEXTS: Final = ("tag:yaml.org,2002:timestamp", "tag:yaml.org,2002:value")


class _Values:
    """A mixin that makes a YAML loader read scalars like Kubernetes: unquoted timestamps and `=` are strings."""

    yaml_implicit_resolvers: ClassVar = {
        first: [rule for rule in (_WITH_COLONS, *rules) if rule[0] not in _TEXTS]
        for first, rules in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }

    def construct_object(self, node: yaml.Node, deep: bool = False) -> object:
        """Construct a node's value, and raise a YAMLError if it does not fit its tag, as in `!!bool x`.

        PyYAML itself raises various built-in exceptions in that case. An unquoted string, as most nodes are, is its
        own value, and needs none of PyYAML's bookkeeping.
        """
        if node.tag == _STRING and isinstance(node, yaml.ScalarNode) and not node.style:
            return node.value
        try:
            return super().construct_object(node, deep)  # type: ignore[misc]  # defined by the loader class
        except ValueError, LookupError, AttributeError, TypeError:
            if node.tag == "tag:yaml.org,2002:int" and len(node.value) > (
                most := sys.int_info.default_max_str_digits
            ):
                raise BoundError(
                    node, f"a number must have at most {most} digits: text needs quotes"
                ) from None
            raise yaml.constructor.ConstructorError(
                None, None, "the value does not fit its tag", node.start_mark
            ) from None


class _Nodes(Composer):
    """A mixin that builds a document's nodes like kubectl: an anchor may be defined again, and the latest one counts.

    PyYAML's own composers refuse that. This one does not recurse, so that it reaches every allowed depth.
    """

    @override
    def compose_node(self: Any, parent: object, index: object) -> yaml.Node:
        """Build the root node of a document from the parser's events."""
        anchors: dict[str, yaml.Node] = {}
        unfinished: list[yaml.CollectionNode] = []
        while True:
            event = self.get_event()
            mark = event.start_mark
            if isinstance(event, yaml.CollectionEndEvent):
                node: yaml.Node = _finished(unfinished.pop())
            elif isinstance(event, yaml.AliasEvent):
                if event.anchor not in anchors:
                    raise ComposerError(None, None, "found undefined alias", mark)
                node = anchors[event.anchor]
            else:
                node = self._begun(event)
                if event.anchor is not None:
                    anchors[event.anchor] = node
                if isinstance(node, yaml.CollectionNode):
                    unfinished.append(node)
                    continue
            if not unfinished:
                return node
            unfinished[-1].value.append(node)

    def _begun(self: Any, event: Any) -> yaml.Node:
        """Return the node of a scalar, or the empty node of a list or mapping that begins with this event."""
        tag = None if event.tag == "!" else event.tag
        marks = event.start_mark, event.end_mark
        if isinstance(event, yaml.ScalarEvent):
            tag = tag or self.resolve(yaml.ScalarNode, event.value, event.implicit)
            return yaml.ScalarNode(tag, event.value, *marks, style=event.style)
        kind = yaml.SequenceNode if isinstance(event, yaml.SequenceStartEvent) else yaml.MappingNode
        return kind(tag or self.resolve(kind, None, event.implicit), [], *marks)


def _finished(node: yaml.CollectionNode) -> yaml.CollectionNode:
    """Pair the keys and values of a mapping, which were collected in turns."""
    if isinstance(node, yaml.MappingNode):
        node.value = list(zip(node.value[::2], node.value[1::2], strict=True))
    return node


class FileLoader(_Values, _Nodes, _LOADER):  # type: ignore[misc, valid-type]  # whichever PyYAML was built with
    """A YAML loader that raises yaml.YAMLError for any invalid input, and enforces `cluster.yamlbounds`.

    The error may quote the input, which could leak a token. `cluster.yamlerrors.yaml_problem` gives a safe message.
    """

    def __init__(self, stream: str | bytes) -> None:
        _check_bounds(stream)
        _LOADER.__init__(self, stream)


class FileDumper(yaml.SafeDumper):
    """A YAML dumper that also quotes strings that kubectl would read as other types: `y`, `08`, `0o17`, `1e3`."""


FileDumper.add_implicit_resolver(
    "tag:yaml.org,2002:float",
    re.compile(r"(?:[yYnN]|[-+]?(?:0[bBoOxX][0-9a-fA-F_]+|[0-9_]*\.?[0-9_]*(?:[eE][-+]?[0-9]+)?))$"),
    list("yYnN+-.0123456789"),
)


def first_document(data: bytes) -> object:
    """Parse the first YAML document of a small file. Raises yaml.YAMLError."""
    return next(yaml.load_all(data, Loader=FileLoader), None)


def _check_bounds(stream: str | bytes) -> None:
    """Raise BoundError if a YAML text is nested too deeply, or its aliases expand to too much data.

    A syntax error ends the check silently. That is safe, because loading the text then fails at the same place.
    """
    with contextlib.suppress(yaml.reader.ReaderError, yaml.scanner.ScannerError, yaml.parser.ParserError):
        for _ in bounded(iter(_LOADER(stream).get_event, None)):
            pass
