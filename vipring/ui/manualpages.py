"""Renders the manual that the command line ships, so that the web page's links need no checkout and no network.

A file's name is its path in the repository, such as `docs/reference/trouble.md`, and also its URL relative to the page.
"""

import html
import mimetypes
import posixpath
import re
from collections.abc import Container, Iterator, Mapping, Sequence
from itertools import count, pairwise
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from markdown_it import MarkdownIt
from markdown_it.token import Token

from vipring import __version__, manual
from vipring.ui import diagrams

CONTENTS: Final = "docs/"
"""The name of the table of contents, with which the names of the manual's own pages begin."""
BACK: Final = "back"
"""The parameter with the query and fragment of the view from which the reader came. Every link passes it on."""

_OTHER_PAGES: Final = (
    "manifests/chart/README.md",
    "manifests/monitoring/README.md",
    "CHANGELOG.md",
    "SECURITY.md",
    "CONTRIBUTING.md",
)
_PARTS: Final = {
    "guide": "Guide",
    "reference": "Reference",
    "figures": "Figures",
    "internals": "Internals",
}
_SOURCES: Final = (".yaml", ".json")
_COMMENT: Final = re.compile(r"^ *<!--.*?-->\n", re.MULTILINE)
_DIAGRAM: Final = re.compile(r"^```mermaid\n(.*?)^```", re.MULTILINE | re.DOTALL)
_TITLE: Final = re.compile(r"^# (.+)", re.MULTILINE)
_DOCUMENT: Final = """<!doctype html>
<html lang="en">
<head>
  <meta charset="utf-8">
  <meta name="viewport" content="width=device-width, initial-scale=1">
  <title>{title} · vipring</title>
  <link rel="icon" href="{root}icon.svg">
  <link rel="stylesheet" href="{root}page.css">
  <link rel="stylesheet" href="{root}manual.css">
</head>
<body>
  <header>
    <span class="brand"><img src="{root}icon.svg" alt="" width="20" height="20">vipring</span>
    <span id="source">Manual of version {version}</span>
    <nav><a href="{cluster}">Back to the cluster</a><a href="{contents}">Contents</a></nav>
  </header>
  <main class="manual">{content}</main>
</body>
</html>
"""


def read(name: str, back: str = "") -> tuple[bytes, str] | None:
    """Return the body and media type of a page, a picture or a manifest. None if there is none.

    `back` is the value of the parameter BACK. Anything but a query or a fragment is ignored.
    """
    files = _files()
    back = back if back.startswith(("?", "#")) else ""
    if name == CONTENTS:
        return _document(name, _contents(files), files, back).encode(), "text/html"
    if name not in files:
        return None
    if name.endswith(".md"):
        return _document(name, files[name].read_text(encoding="utf-8"), files, back).encode(), "text/html"
    return files[name].read_bytes(), _picture_type(files[name]) or "text/plain"


def _files() -> dict[str, Path]:
    """Return all that is served, by name. A wheel has these files in the same places as the repository."""
    root = manual.folder().parent
    paths = [
        *(path for path in manual.folder().rglob("*") if path.suffix == ".md" or _picture_type(path)),
        *(path for path in (root / "manifests").rglob("*") if path.suffix in _SOURCES),
        *(root / name for name in _OTHER_PAGES),
    ]
    return {path.relative_to(root).as_posix(): path for path in paths if path.is_file()}


def _picture_type(path: Path) -> str:
    kind = mimetypes.guess_type(path.name)[0] or ""
    return kind if kind.startswith("image/") else ""


def _contents(files: Mapping[str, Path]) -> str:
    """Return the table of contents as Markdown. A part's pages are in the order in which its own index names them."""

    def entry(name: str) -> str:
        title = _TITLE.search(files[name].read_text(encoding="utf-8"))
        return f"* [{title[1] if title else name}](../{name})"

    lines = ["# Contents"]
    for part, heading in _PARTS.items():
        folder = f"{CONTENTS}{part}/"
        index = f"{folder}README.md"
        links = (
            re.findall(r"\]\(([^)#]+)", files[index].read_text(encoding="utf-8")) if index in files else []
        )
        pages = sorted(name for name in files if name.startswith(folder) and name.endswith(".md"))
        ordered = dict.fromkeys([index, *(folder + link for link in links), *pages])
        lines += [f"## {heading}", *(entry(name) for name in ordered if name in pages)]
    return "\n".join([*lines, "## Further pages", *(entry(name) for name in _OTHER_PAGES if name in files)])


def _document(name: str, text: str, files: Container[str], back: str) -> str:
    query = f"?{urlencode({BACK: back})}" if back else ""
    markdown = MarkdownIt("commonmark", {"html": False}).enable("table")
    tokens = markdown.parse(_DIAGRAM.sub(_in_words, _COMMENT.sub("", text)))
    headings = []
    anchors: set[str] = set()
    for token, following in pairwise(tokens):
        if token.type == "heading_open":
            headings.append(following.content)
            anchor = _unused(manual.anchor_of(following.content), anchors)
            anchors.add(anchor)
            token.attrSet("id", anchor)
        # The Content-Security-Policy forbids the inline style with which a table's column is aligned.
        token.attrs.pop("style", None)
        if token.children:
            token.children = list(map(_unbroken, _with_links(token.children, name, files, query)))
    content = markdown.renderer.render(tokens, markdown.options, {})
    # A table or code block can scroll sideways, so the keyboard must be able to reach it.
    content = re.sub("<(table|pre)>", r'<\1 tabindex="0">', content)
    root = "../" * name.count("/") or "./"
    return _DOCUMENT.format(
        title=html.escape(headings[0].replace("`", "") if headings else name),
        root=root,
        cluster=html.escape(root + back),
        contents=root + CONTENTS + query,
        version=__version__,
        content=content,
    )


def _unused(anchor: str, used: Container[str]) -> str:
    """Number the anchor of a repeated heading as GitHub does, so that a link works in both places."""
    candidates = (f"{anchor}-{number}" if number else anchor for number in count())
    return next(candidate for candidate in candidates if candidate not in used)


def _in_words(diagram: re.Match[str]) -> str:
    return "\n".join(f"* {step}" for step in diagrams.steps(diagram[1]))


def _with_links(tokens: Sequence[Token], page: str, files: Container[str], query: str) -> Iterator[Token]:
    """Add `query` to the links to other pages, and keep only the text of links to files that are not served."""
    dead = False
    for token in tokens:
        if token.type == "link_open":
            file, mark, anchor = str(token.attrs["href"]).partition("#")
            own = bool(file) and "://" not in file
            dead = own and posixpath.normpath(posixpath.join(posixpath.dirname(page), file)) not in files
            if own:
                token.attrSet("href", file + query + mark + anchor)
        if not (dead and token.type in ("link_open", "link_close")):
            yield token


def _unbroken(token: Token) -> Token:
    """Let code wrap only between its words, because a break after a flag's dashes would look like a space."""
    if token.type != "code_inline":
        return token
    words = map(html.escape, token.content.split(" "))
    code = " ".join(f"<span>{word}</span>" if "-" in word else word for word in words)
    return Token("html_inline", "", 0, content=f"<code>{code}</code>")
