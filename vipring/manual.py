"""The pages of `docs/`, for `vipring help`. The wheel has them in this folder, and a checkout at its top level."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

FINDINGS: Final = "trouble.md"
"""The page on which each finding's id is a heading."""
_LINK: Final = re.compile(r"!?\[([^\]]*)\]\(([^)\s]+)\)")
_HEADING_OR_CODE: Final = re.compile(r"^```.*?^```|^(#+) ([^\n]+)", re.MULTILINE | re.DOTALL)


def pages() -> dict[str, Path]:
    """The files by name, such as relay.md or internals/ring.md."""
    package = Path(__file__).parent
    root = package / "docs" if (package / "docs").is_dir() else package.parent / "docs"
    return {path.relative_to(root).as_posix(): path for path in root.rglob("*.md")}


def entry(topic: str) -> str | None:
    """The text for a finding's id, for PAGE or for PAGE#SECTION. None if the manual has no such topic.

    A page may be written with `docs/` and `.md`, as messages name it. Links become the commands that follow them.
    """
    name, _, anchor = topic.removeprefix("docs/").partition("#")
    known = pages()
    for page, section in ((f"{name.removesuffix('.md')}.md", anchor), (FINDINGS, topic)):
        if page in known and (text := _section(known[page].read_text(encoding="utf-8"), section.lower())):
            return _with_commands(re.sub(r"<!--.*?-->\n?", "", text), page).strip()
    return None


def _headings(text: str) -> Iterator[re.Match[str]]:
    return (found for found in _HEADING_OR_CODE.finditer(text) if found[1])


def _section(text: str, anchor: str) -> str:
    """From the heading with this anchor to the next one of its level. Without an anchor, the whole text."""
    if not anchor:
        return text
    headings = _headings(text)
    for first in headings:
        if re.sub(r"[^\w -]", "", first[2].lower()).replace(" ", "-") == anchor:
            end = next((each.start() for each in headings if len(each[1]) <= len(first[1])), None)
            return text[first.start() : end]
    return ""


def _with_commands(text: str, page: str) -> str:
    def command(link: re.Match[str]) -> str:
        file, mark, anchor = link[2].partition("#")
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), file)) if file else page
        if "://" in file or target.startswith("../") or not target.endswith(".md"):
            return f"{link[1]} ({link[2]})"
        return f"{link[1]} (`vipring help {target}{mark}{anchor}`)"

    return _LINK.sub(command, text)
