"""The manual as the web page's server renders it."""

import html
import re
from functools import cache
from urllib.parse import parse_qs, urljoin, urlsplit

import pytest

from vipring import manual
from vipring.health import catalog
from vipring.ui import diagrams, manualpages
from vipring.ui.manualpages import BACK, CONTENTS

FINDINGS = CONTENTS + manual.FINDINGS


@cache
def page(name: str, back: str = "") -> str:
    body, _ = manualpages.read(name, back)
    return body.decode()


def links(name: str, back: str = "") -> list[str]:
    """Where the page's links lead, relative to the web page."""
    found = re.findall(r'<a href="(?!https://)([^"]+)"', page(name, back))
    return [urljoin(f"/{name}", html.unescape(link)).removeprefix("/") for link in found]


def resolves(url: str) -> bool:
    name, _, anchor = url.partition("#")
    return f' id="{anchor}"' in page(name) if anchor else manualpages.read(name) is not None


def test_every_finding_links_to_its_section():
    assert [kind for kind in catalog.CATALOG if not resolves(catalog.manual(kind))] == []


@pytest.mark.parametrize("name", [FINDINGS, "docs/reference/gitops.md", "SECURITY.md"])
def test_every_link_of_a_page_is_kept_and_leads_to_its_section(name):
    cluster, contents, *others = links(name)
    assert (cluster, contents) == ("", CONTENTS)
    assert [link for link in set(others) if not resolves(link)] == []
    written = (manual.folder().parent / name).read_text()
    assert len(others) == len(re.findall(r"\]\((?!https://)", written))


def test_the_contents_have_every_page_and_begin_with_the_guide():
    _, _, *listed = links(CONTENTS)
    assert listed[:2] == ["docs/guide/README.md", "docs/guide/how-it-works.md"]
    pages = {CONTENTS + name for name in manual.pages()}
    assert {*pages, "CHANGELOG.md", "SECURITY.md", "manifests/chart/README.md"} <= set(listed)


def test_every_link_passes_on_the_way_back():
    view = '?filter="><b>&address=198.18.1.7#timeline'
    cluster, *others = links("docs/reference/failover.md", view)
    assert cluster == view
    assert "<b>" not in page("docs/reference/failover.md", view)
    elsewhere = [urlsplit(link) for link in others if not link.startswith("docs/reference/failover.md#")]
    assert {parse_qs(link.query)[BACK][0] for link in elsewhere} == {view}


@pytest.mark.parametrize("back", ["//a.test/", "javascript:alert(1)", "../../"])
def test_the_way_back_leads_nowhere_else(back):
    assert page("SECURITY.md", back) == page("SECURITY.md")


def test_a_repeated_heading_gets_an_anchor_of_its_own():
    anchors = re.findall(r'<h\d id="([^"]+)"', page("CHANGELOG.md"))
    assert len(set(anchors)) == len(anchors)
    assert [anchor for anchor in anchors if anchor.startswith("upgrade-steps")][:3] == [
        "upgrade-steps",
        "upgrade-steps-1",
        "upgrade-steps-2",
    ]


def test_comments_are_left_out():
    assert "checked:" not in page(FINDINGS)


def test_every_arrow_of_every_diagram_is_put_into_words():
    drawn = [
        diagram
        for path in manual.pages().values()
        for diagram in re.findall(r"^```mermaid\n(.*?)^```", path.read_text(), re.MULTILINE | re.DOTALL)
    ]
    assert drawn
    assert [step for diagram in drawn for step in diagrams.steps(diagram) if re.search("[`<[]", step)] == []
    assert "<li><strong>Client</strong> → " in page("docs/reference/relay.md")


@pytest.mark.parametrize(
    ("diagram", "steps"),
    [
        (
            'flowchart TB\na(["A"]) -- soon --> b["<b>B</b><br>It acts"]\nb <-. ring .-> c[C]',
            ["**A** → **B** (It acts): soon", "**B** ↔ **C**: ring"],
        ),
        (
            "sequenceDiagram\nparticipant X as n1\nX-xY: ping\nNote over X: waits",
            ["**n1** → **Y**: ping", "**n1**: waits"],
        ),
        ("stateDiagram-v2\n[*] --> a: elected\na --> b", ["**none** → **a**: elected", "**a** → **b**"]),
        ("pie", ["`pie`"]),
    ],
)
def test_the_steps_of_a_diagram(diagram, steps):
    assert diagrams.steps(diagram) == steps
