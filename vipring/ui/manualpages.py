"""Renders the manual that the command line ships, so that the web page's links need no checkout and no network."""

from __future__ import annotations

import html
import mimetypes
import posixpath
import re
from collections.abc import Container, Iterator, Sequence
from itertools import pairwise
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.token import Token

from vipring import __version__, manual

PREFIX: Final = "/docs/"
"""A reference such as `docs/reference/trouble.md#nodedown` is also the URL of that section, relative to the page."""

_COMMENT: Final = re.compile(r"^ *<!--.*?-->\n", re.MULTILINE)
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
    <nav><a href="{root}">Cluster</a></nav>
  </header>
  <main class="manual">{content}</main>
</body>
</html>
"""


def read(name: str) -> tuple[bytes, str] | None:
    """Return the body and media type of a page or picture, such as internals/ring.md. None if there is none."""
    pages = manual.pages()
    if name in pages:
        return _document(name, pages[name].read_text(encoding="utf-8"), pages).encode(), "text/html"
    root = manual.folder()
    for path in root.rglob("*"):
        kind = mimetypes.guess_type(path.name)[0] or ""
        if kind.startswith("image/") and path.relative_to(root).as_posix() == name:
            return path.read_bytes(), kind
    return None


def _document(name: str, text: str, pages: Container[str]) -> str:
    markdown = MarkdownIt("commonmark", {"html": False}).enable("table")
    tokens = markdown.parse(_COMMENT.sub("", text))
    headings = []
    for token, following in pairwise(tokens):
        if token.type == "heading_open":
            headings.append(following.content)
            token.attrSet("id", manual.anchor_of(following.content))
        # The Content-Security-Policy forbids the inline style with which a table's column is aligned.
        token.attrs.pop("style", None)
        if token.children:
            token.children = list(_without_dead_links(token.children, name, pages))
    content = markdown.renderer.render([*filter(_is_shown, tokens)], markdown.options, {})
    # A table or code block can scroll sideways, so the keyboard must be able to reach it.
    content = re.sub("<(table|pre)>", r'<\1 tabindex="0">', content)
    title = html.escape(headings[0].replace("`", "") if headings else name)
    return _DOCUMENT.format(
        title=title, root="../" * (name.count("/") + 1), version=__version__, content=content
    )


def _is_shown(token: Token) -> bool:
    """Whether a block can be shown. A diagram needs a script that only the manual's site has."""
    return not (token.type == "fence" and token.info == "mermaid")


def _without_dead_links(tokens: Sequence[Token], page: str, pages: Container[str]) -> Iterator[Token]:
    """Keep only the text of links to the repository's other files, which the server does not have."""
    dead = False
    for token in tokens:
        if token.type == "link_open":
            file = str(token.attrs["href"]).partition("#")[0]
            target = posixpath.normpath(posixpath.join(posixpath.dirname(page), file)) if file else page
            dead = "://" not in file and target not in pages
        if not (dead and token.type in ("link_open", "link_close")):
            yield token
