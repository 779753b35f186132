"""The links of the pages lead somewhere, and the navigation of the site has every page."""

import re
import tomllib
from pathlib import Path

import pytest

from announcer.layer2.claims.states import Reason
from speaker.layer2.claims import STATES
from tests.unit.pages import DOCS, PAGES, REFERENCE, ROOT, headings, name, resolves
from vipring import manual

FIGURES = DOCS / "figures"
INTERNALS = DOCS / "internals"
SOURCES = [
    path
    for path in (*ROOT.glob("*.*"), ROOT / "Makefile", ROOT / "Dockerfile", *ROOT.glob("[a-z]*/**/*.*"))
    if path.suffix in ("", ".py", ".sh", ".toml", ".yaml")
    and path.is_file()
    and ROOT / "build" not in path.parents
]


def links(page: Path) -> list[str]:
    return [link for link in re.findall(r"\]\(([^)\s]+)\)", page.read_text()) if "://" not in link]


@pytest.mark.parametrize("page", PAGES, ids=name)
def test_every_link_leads_somewhere(page: Path) -> None:
    assert not [link for link in links(page) if not resolves(link, page)]


def navigation(entry: str | list | dict) -> list[str]:
    if isinstance(entry, str):
        return [entry]
    return [
        page for each in (entry.values() if isinstance(entry, dict) else entry) for page in navigation(each)
    ]


def test_the_navigation_of_the_site_has_every_page_once() -> None:
    listed = navigation(tomllib.loads((ROOT / "zensical.toml").read_text())["project"]["nav"])
    assert sorted(listed) == sorted(map(name, PAGES))


def test_no_page_lies_beside_the_parts_of_the_manual() -> None:
    parts = {page.relative_to(DOCS).parts[0] for page in DOCS.rglob("*.md")}
    assert parts == {"guide", "reference", "figures", "internals"}


@pytest.mark.parametrize("page", REFERENCE, ids=name)
def test_a_pages_limits_are_its_last_section(page: Path) -> None:
    assert "Limits" not in re.findall(r"^## (.+)", page.read_text(), re.MULTILINE)[:-1]


@pytest.mark.parametrize(("former", "place"), manual.FORMER_PAGES.items())
def test_a_former_page_leads_to_its_new_place(former: str, place: str) -> None:
    assert resolves(place, DOCS / "index")
    topics = (former, f"docs/reference/{former}", f"{former}#a-renamed-section")
    assert {manual.entry(topic) for topic in topics} == {manual.entry(place)}


def test_the_site_and_the_guides_contents_have_the_same_order() -> None:
    listed = navigation(tomllib.loads((ROOT / "zensical.toml").read_text())["project"]["nav"])
    contents = [link for link in links(DOCS / "guide/README.md") if "/" not in link]
    assert [page.removeprefix("docs/guide/") for page in listed if "/guide/" in page] == [
        "README.md",
        *contents,
    ]


def test_the_index_of_the_reference_has_every_page() -> None:
    index = DOCS / "reference/README.md"
    listed = {(index.parent / link).resolve() for link in links(index)}
    pages = {*REFERENCE, *FIGURES.glob("*.md")}
    assert pages - listed == {index}


def test_every_page_and_anchor_that_the_source_names_is_there() -> None:
    named = {
        (found, name(source))
        for source in SOURCES
        for found in re.findall(r"\bdocs/[\w/-]+\.(?:md|svg)(?:#[\w-]+)?", source.read_text())
    }
    assert len(named) > 20
    assert not [(link, source) for link, source in sorted(named) if not resolves(link, ROOT / "README.md")]


@pytest.mark.parametrize("page", PAGES, ids=name)
def test_every_file_that_a_page_names_is_there(page: Path) -> None:
    folders = "|".join(path.name for path in ROOT.glob("[a-z]*") if path.is_dir())
    for named in re.findall(rf"`((?:{folders})/[\w./-]+)`", page.read_text()):
        assert "NAME" in named or (ROOT / named).exists(), named


@pytest.mark.parametrize("page", PAGES, ids=name)
def test_only_pages_of_figures_name_commits(page: Path) -> None:
    if FIGURES in page.parents:
        return
    words = re.findall(r"\b[0-9a-f]{7,40}\b", page.read_text())
    assert not [word for word in words if re.search("[0-9]", word) and re.search("[a-f]", word)]


@pytest.mark.parametrize(
    ("term", "page"),
    [("ECMP", "bgp.md"), ("gratuitous ARP", "layer2.md"), ("connection reset", "relay.md")],
)
def test_a_search_for_a_standard_term_finds_its_section(term: str, page: str) -> None:
    assert any(term.lower() in heading.lower() for heading in headings(DOCS / "reference" / page))


def test_no_diagram_is_cut_off() -> None:
    # A semicolon ends a statement of mermaid, also in the text of a note.
    diagrams = [
        (name(page), diagram)
        for page in PAGES
        for diagram in re.findall(r"^```mermaid\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE)
    ]
    assert not [page for page, diagram in diagrams if ";" in diagram]


def test_states_and_reasons_of_a_claim_are_explained() -> None:
    page = (INTERNALS / "layer2.md").read_text()
    tables = page.partition("## States")[2].partition("## When silence")[0]
    first = re.findall(r"^\| `?(\w+)`? \|", tables, re.MULTILINE)
    words = [reason.name.title().replace("_", "") for reason in Reason]
    reasons = {word[0].lower() + word[1:] for word in words}
    assert sorted(first) == sorted({"State", "Reason", *STATES, *reasons})
