"""Puts the manual's Mermaid diagrams into words, because the script that draws them is too large to ship. Pure."""

import re
from collections.abc import Iterator
from typing import Final

_SETTINGS: Final = re.compile(r"\A---\n.*?\n---\n", re.DOTALL)
_LAYOUT: Final = re.compile(r"(flowchart|direction) \w+|sequenceDiagram|stateDiagram-v2")
_BOX: Final = re.compile(r'(\w+)\(?\["?(.+?)"?\]\)?(?= |$)')
_PARTICIPANT: Final = re.compile(r"participant (\w+) as (.+)")
_NOTE: Final = re.compile(r"Note over (\w+): (.+)")
_MESSAGE: Final = re.compile(r"(\w+)--?(?:>>|x)(\w+): (.+)")
_ARROW: Final = re.compile(r"(\w+|\[\*\]) (?:-->|==>) (\w+|\[\*\])(?:: (.+))?")
_EDGE: Final = re.compile(r"(\w+) (<?)(?:--|==|-\.) (.+) (?:--|==|\.-)>? (\w+)")


def steps(diagram: str) -> list[str]:
    """Return one line of Markdown for each arrow and note of a flowchart, a sequence diagram or a state diagram.

    A line of another form is returned as code.
    """
    return list(_steps(_SETTINGS.sub("", diagram)))


def _steps(diagram: str) -> Iterator[str]:
    labels = {"[*]": "none"}

    def name(box: str) -> str:
        """Return a box's whole text the first time, and its title afterwards."""
        label = labels.get(box, box).replace("<br>", " ")
        title, _, rest = label.removeprefix("<b>").partition("</b>")
        labels[box] = title
        if not rest:
            return f"**{title}**"
        return f"**{title}** ({rest.strip()})"

    for written in diagram.splitlines():
        labels.update(_BOX.findall(written))
        line = _BOX.sub(r"\1", written).strip()
        if not line or _LAYOUT.fullmatch(line):
            continue
        if found := _PARTICIPANT.fullmatch(line):
            labels[found[1]] = found[2]
        elif found := _NOTE.fullmatch(line):
            yield f"{name(found[1])}: {found[2]}"
        elif found := _MESSAGE.fullmatch(line) or _ARROW.fullmatch(line):
            yield f"{name(found[1])} → {name(found[2])}" + (f": {found[3]}" if found[3] else "")
        elif found := _EDGE.fullmatch(line):
            yield f"{name(found[1])} {'↔' if found[2] else '→'} {name(found[4])}: {found[3]}"
        else:
            yield f"`{line}`"
