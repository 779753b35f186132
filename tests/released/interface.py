"""The released interface as one document: made from this checkout, compared with the file, and added to it."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

from tests.released import exits, running, shipped, source

FILE = Path(__file__).with_name("interface.json")

Interface = dict[str, object]


def offered() -> Interface:
    """What this checkout offers."""
    return {
        "alerts": shipped.alerts(),
        "annotations": source.annotations(),
        "chart values": shipped.chart_values(),
        "codes": running.codes(),
        "commands": running.commands(),
        "environment": source.variables(),
        "exit statuses": exits.statuses(),
        "finding ids": running.finding_ids(),
        "journal": running.journal(),
        "json": running.documents(),
        "log events": source.log_events(),
        "make targets": source.targets(),
        "metrics": source.metrics(),
        "names": running.names(),
        "objects": running.objects(),
        "routes": source.routes(),
    }


def released() -> Interface:
    """What the file holds, and the changelog does not list as removed."""
    changelog = (source.ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    return promised(json.loads(FILE.read_text(encoding="utf-8")), changelog)


def write(interface: Interface) -> None:
    FILE.write_text(json.dumps(interface, indent=1, sort_keys=True) + "\n", encoding="utf-8")


def promised(interface: Interface, changelog: str) -> Interface:
    """The interface without what the changelog lists in the first column of a table under "Removed".

    Only finding ids, log events and methods can go that way. A method is named as in `Ring.join`.
    """
    sections = re.findall(r"^### Removed\n(.*?)(?=^#|\Z)", changelog, re.MULTILINE | re.DOTALL)
    cells = re.findall(r"^\| ([^|]+) \|", "".join(sections), re.MULTILINE)
    removed = set(re.findall(r"`([\w.]+)`", " ".join(cells)))
    names = {
        name: {
            part: parameters
            for part, parameters in shape.items()
            if name.partition(":")[2] + part.removesuffix("()") not in removed or part == "()"
        }
        for name, shape in interface["names"].items()
    }
    lists = {part: sorted(set(interface[part]) - removed) for part in ("finding ids", "log events")}
    return {**interface, **lists, "names": names}


def gone(old: Interface, new: Interface) -> list[str]:
    """What was offered and is no more, a line each."""
    lines = []
    # Whether a string is still a metric's name is not to be seen where it is put together.
    known = {*new["metrics"], *source.strings()}
    lines += [f"metrics: {each}" for each in old["metrics"] if each not in known]
    for part, had in sorted(old.items()):
        if isinstance(had, list) and part != "metrics":
            lines += [f"{part}: {each}" for each in had if each not in new[part]]
    for command, options in old["commands"].items():
        has = new["commands"].get(command)
        if has is None:
            lines.append(f"command: vipring {command}")
        else:
            lines += [f"option: vipring {command} {option}" for option in options if option not in has]
    for document, fields in old["json"].items():
        has = new["json"].get(document, {})
        for field, kinds in fields.items():
            if field not in has:
                lines.append(f"JSON of {document}: {field}")
            elif not set(kinds) & set(has[field]):
                lines.append(f"JSON of {document}: {field} was {'/'.join(kinds)}, is {'/'.join(has[field])}")
    for name, was in old["names"].items():
        lines += [f"name: {name.replace(':', '.')}{line}" for line in _changed(name, was)]
    return lines


def _changed(name: str, was: dict[str, list[str]]) -> Iterator[str]:
    now = running.shape(*name.split(":"))
    if now is None:
        yield " cannot be imported"
        return
    for part, had in was.items():
        has = now.get(part)
        if part == "fields":
            yield from (f" has no {field}" for field in had if field not in (has or ()))
        elif has is None:
            yield f"{part.removesuffix('()')} cannot be called"
        else:
            record = part == "()" and bool(was.get("fields"))
            yield from (f"{part}: {line}" for line in _call(had, has, ordered=not record))


def _call(had: list[str], has: list[str], *, ordered: bool) -> Iterator[str]:
    """Why a call as it was possible fails now. Records are made with the names of their fields, in any order."""
    then, now = ([each.rstrip("=") for each in parameters] for parameters in (had, has))
    yield from (f"takes no {each}" for each in then if each not in now and "**" not in now)
    yield from (f"needs {each}" for each in has if each.isidentifier() and f"{each}=" in had)
    yield from (f"needs {each}" for each in has if each.isidentifier() and each not in then)
    places = [
        parameters[: parameters.index("*")] if "*" in parameters else parameters for parameters in (then, now)
    ]
    if ordered and set(places[0]) <= set(places[1]) and places[1][: len(places[0])] != places[0]:
        yield f"takes ({', '.join(places[1])}), and took ({', '.join(places[0])}): the order counts"


def grown(old: Interface, new: Interface) -> Interface:
    """`old` and what is new in `new`."""
    names = dict(old["names"])
    for name, what in new["names"].items():
        # Parameters have an order: they are taken as a whole, unless something of them is gone.
        if name not in names or not list(_changed(name, names[name])):
            names[name] = what
    # A field keeps its type.
    fields = {
        name: {**new["json"].get(name, {}), **old["json"].get(name, {})} for name in new["json"] | old["json"]
    }
    return {
        **{part: _merged(old.get(part), what) for part, what in new.items()},
        "names": names,
        "json": fields,
    }


def _merged(old: object, new: object) -> object:
    if isinstance(old, dict) and isinstance(new, dict):
        return {key: _merged(old.get(key), new.get(key)) for key in old.keys() | new.keys()}
    if isinstance(old, list) and isinstance(new, list):
        return sorted({*old, *new})
    return new if old is None else old
