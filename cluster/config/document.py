"""Parses YAML into a tree of mappings, lists and scalars that keep their spelling. Duplicate keys are errors.

An error gives the position of a mistake but never quotes the text, which may be an unquoted password.

PyYAML's own constructors are not used: they read `64512:10` as a base-60 number, keep the last of two equal keys, and
follow aliases without bound. This module consumes the C parser's events one by one, within the limits of
`cluster.yamlbounds`. Merge keys (`<<`) and aliases work as in YAML 1.1.
"""

from collections.abc import Callable
from typing import Final

import yaml

from cluster.config.scalar import Scalar
from cluster.errors import ConfigError
from cluster.text import shown
from cluster.yamlbounds import bounded
from cluster.yamlerrors import NEEDS_QUOTES, PLAIN_KEY, yaml_problem

# The API server takes no ConfigMap above 1 MiB.
MAX_TEXT_BYTES: Final = 2**20
# The limit on YAML nodes, counted after aliases are expanded. A pool of 10,000 single addresses needs a tenth of it.
MAX_NODES: Final = 100_000
MAX_DEPTH: Final = 20
MAX_KEY: Final = 1024

_LOADER: type[yaml.SafeLoader] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_NULLS = frozenset({"", "~", "null", "Null", "NULL"})
_TAG_PREFIX = "tag:yaml.org,2002:"
_TAGS = frozenset(_TAG_PREFIX + kind for kind in ("str", "int", "bool", "null", "map", "seq", "float"))


type Tree = dict[str, Tree] | list[Tree] | Scalar | None


def load_document(text: str, named: Callable[[str], str] = shown) -> Tree:
    """Parse the single YAML document in `text`. Returns None if the text is empty.

    Any invalid text raises ConfigError, with the line number. `named` redacts a key's path for the error message.
    """
    if len(text) > MAX_TEXT_BYTES or len(text.encode("utf-8", "replace")) > MAX_TEXT_BYTES:
        raise ConfigError(f"is larger than {MAX_TEXT_BYTES} bytes")
    try:
        return _Builder(text, named).read_document()
    except (yaml.YAMLError, UnicodeError) as error:
        line, problem = yaml_problem(error, text)
        raise ConfigError(f"line {line}: {problem}" if line else problem) from None


class _Builder:
    def __init__(self, text: str, named: Callable[[str], str]) -> None:
        self._named = named
        self._events = bounded(yaml.parse(text, Loader=_LOADER), max_depth=MAX_DEPTH, max_values=MAX_NODES)
        self._anchors: dict[str, Tree] = {}

    def read_document(self) -> Tree:
        roots: list[Tree] = []
        start: yaml.Event | None = None
        for event in self._events:
            if isinstance(event, yaml.DocumentStartEvent):
                start = event
            elif isinstance(event, yaml.NodeEvent):
                roots.append(self._read_node(event, path=""))
                # A trailing `---` starts an empty document, which is allowed.
                if len(roots) > 1 and roots[-1] is not None:
                    raise _error(start or event, "holds a second document, must hold one")
        return roots[0] if roots else None

    def _read_node(self, event: yaml.Event, path: str) -> Tree:
        if isinstance(event, yaml.AliasEvent):
            return self._aliased(event)
        tree = self._read_value(event, path)
        if isinstance(event, yaml.NodeEvent) and event.anchor is not None:
            self._anchors[event.anchor] = tree
        return tree

    def _aliased(self, event: yaml.AliasEvent) -> Tree:
        name = event.anchor or ""
        if name not in self._anchors:
            raise _error(event, NEEDS_QUOTES["*"])
        return self._anchors[name]

    def _read_value(self, event: yaml.Event, path: str) -> Tree:
        assert isinstance(event, yaml.ScalarEvent | yaml.CollectionStartEvent)
        if event.tag is not None and event.tag not in _TAGS and event.tag != "!":
            raise _error(event, NEEDS_QUOTES["!"])
        if isinstance(event, yaml.SequenceStartEvent):
            items: list[Tree] = []
            while True:
                part = self._take_event()
                if isinstance(part, yaml.SequenceEndEvent):
                    break
                items.append(self._read_node(part, f"{path}[{len(items)}]"))
            return items
        if isinstance(event, yaml.MappingStartEvent):
            return self._read_mapping(path)
        if not isinstance(event, yaml.ScalarEvent):
            raise _error(event, "must be a value")
        plain = bool(event.implicit[0]) and event.tag is None
        return None if plain and event.value in _NULLS else Scalar(event.value, plain)

    def _read_mapping(self, path: str) -> Tree:
        fields: dict[str, Tree] = {}
        merged: dict[str, Tree] = {}
        while True:
            start = self._take_event()
            if isinstance(start, yaml.MappingEndEvent):
                break
            key = self._read_key(start)
            where = f"{path}.{key}" if path else key
            value = self._read_node(self._take_event(), where)
            if key == "<<":
                for source in value if isinstance(value, list) else [value]:
                    if not isinstance(source, dict):
                        raise _error(start, f"{self._named(where)}: must be a mapping or a list of mappings")
                    for name, inner in source.items():
                        merged.setdefault(name, inner)
            elif key in fields:
                raise _error(start, f"{self._named(where)}: duplicate key, must be given once")
            else:
                fields[key] = value
        return {**merged, **fields}

    def _read_key(self, event: yaml.Event) -> str:
        if not isinstance(event, yaml.ScalarEvent):
            raise _error(event, f"{PLAIN_KEY} (a template that was not filled in?)")
        if len(event.value) > MAX_KEY:
            raise _error(event, f"a key must have at most {MAX_KEY} characters")
        if event.anchor is not None:
            self._anchors[event.anchor] = Scalar(event.value, plain=bool(event.implicit[0]))
        return event.value

    def _take_event(self) -> yaml.Event:
        return next(self._events)


def _error(event: yaml.Event, problem: str) -> ConfigError:
    line = f"line {event.start_mark.line + 1}: " if event.start_mark else ""
    return ConfigError(f"{line}{problem}")
