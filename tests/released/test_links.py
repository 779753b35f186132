"""The links to the manual that released commands and alerts print still lead to their page and section."""

import ast
import re
from pathlib import Path

import pytest

from chaos import released
from tests.unit.pages import ROOT, anchors, resolves
from vipring import manual

# git reads the releases from the history.
pytestmark = pytest.mark.system

LINK = re.compile(r"\bdocs/[\w/-]+\.md(?:#[\w-]+)?")
PACKAGES = ("announcer", "chaos", "cluster", "controller", "election", "gossip", "speaker", "vipring")


def strings(module: Path) -> list[str]:
    """All that a module may print: its strings, and the docstrings of commands, which are their help."""
    text = module.read_text()
    if "docs/" not in text:
        return []
    tree = ast.parse(text)
    comments = {node.value for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    if "import typer" in text:
        comments -= {node.body[0].value for node in ast.walk(tree) if has_docstring(node)}
    constants = (node for node in ast.walk(tree) if isinstance(node, ast.Constant) and node not in comments)
    return [node.value for node in constants if isinstance(node.value, str)]


def has_docstring(node: ast.AST) -> bool:
    return isinstance(node, ast.FunctionDef) and ast.get_docstring(node) is not None


def printed(commit: str) -> set[str]:
    source = released.sources(commit)
    texts = [
        text for name in PACKAGES for module in (source / name).rglob("*.py") for text in strings(module)
    ]
    shipped = (source / "manifests").rglob("*")
    texts += [file.read_text() for file in shipped if file.is_file() and file.suffix != ".gz"]
    links = {link for text in texts for link in LINK.findall(text)}
    # A finding's link is put together from its id.
    if (catalog := source / "vipring/health/catalog.py").exists():
        ids = re.findall(r'^    "(\w+)":', catalog.read_text(), re.MULTILINE)
        links |= {f"docs/trouble.md#{each.lower()}" for each in ids}
    return links


@pytest.mark.parametrize(
    ("commit", "among"),
    [
        (released.V0_1_0_FIRST_BUILD, set()),
        (released.V0_1_0, {"docs/migration-configmap.md", "docs/resources-fields.md"}),
        (released.V0_2_0, {"docs/helm.md", "docs/trouble.md#bfddown", "docs/trouble.md#strictarpoff"}),
        (released.V0_3_0, {"docs/helm.md", "docs/trouble.md#otherproxy"}),
        (released.V0_4_0, {"docs/helm.md", "docs/trouble.md#reportercannotwork"}),
        (released.V0_5_0, {"docs/helm.md", "docs/trouble.md#resetsunavailable"}),
        (released.V0_6_0, {"docs/helm.md", "docs/trouble.md#resetslimited"}),
        (released.V0_7_0, {"docs/helm.md", "docs/trouble.md#updatestuck"}),
        (released.V0_8_0, {"docs/helm.md", "docs/trouble.md#longroundtrip"}),
        (released.V0_9_0, {"docs/helm.md", "docs/trouble.md#writesundone"}),
        (released.V0_10_0, {"docs/helm.md", "docs/trouble.md#writescancelled"}),
    ],
    ids=list(released.VERSIONS),
)
def test_every_printed_link_leads_to_its_section(commit: str, among: set[str]) -> None:
    links = printed(commit)
    assert among <= links
    assert not [link for link in links if not resolves(link, ROOT / "README.md") or not manual.entry(link)]


def test_vipring_help_finds_every_page_and_section_of_the_last_release() -> None:
    docs = released.sources(released.LATEST) / "docs"
    pages = {page.relative_to(docs).as_posix(): page for page in docs.rglob("*.md")}
    sections = [f"{name}#{anchor}" for name, page in pages.items() for anchor in anchors(page)]
    assert "status.md#the-bundle" in sections
    assert [topic for topic in (*pages, *sections) if not manual.entry(topic)] == []
