"""The pages of the manual: where they are, their anchors, sections and examples."""

import re
from functools import cache
from pathlib import Path

from vipring.manual import section_of

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
GUIDE = sorted(DOCS.glob("guide/*.md"))
REFERENCE = sorted(DOCS.glob("reference/**/*.md"))
PAGES = [
    ROOT / "README.md",
    ROOT / "CHANGELOG.md",
    ROOT / "CONTRIBUTING.md",
    ROOT / "SECURITY.md",
    ROOT / "manifests/chart/README.md",
    ROOT / "manifests/monitoring/README.md",
    *sorted(DOCS.rglob("*.md")),
]


def name(page: Path) -> str:
    return str(page.relative_to(ROOT))


def headings(page: Path) -> list[str]:
    text = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.DOTALL | re.MULTILINE)
    return re.findall(r"^#+ +(.+)$", text, re.MULTILINE)


@cache
def anchors(page: Path) -> frozenset[str]:
    """The anchors that GitHub derives from the headings."""
    return frozenset(re.sub(r"[^\w\- ]", "", each.lower()).replace(" ", "-") for each in headings(page))


def resolves(link: str, page: Path) -> bool:
    """Whether the file and the anchor of a link on this page exist."""
    place, _, anchor = link.partition("#")
    target = (page.parent / place).resolve() if place else page
    return target.exists() and (not anchor or anchor in anchors(target))


def section(link: str) -> str:
    """The text of `PATH#ANCHOR`, with its subsections."""
    page, _, anchor = link.partition("#")
    found = section_of((ROOT / page).read_text(), anchor)
    assert found, link
    return found


def examples(page):
    """The page's Kubernetes objects as one YAML stream. The examples of a page may refer to each other."""
    blocks = re.findall(r"^```yaml\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE)
    return "---\n".join(block for block in blocks if re.search(r"^(apiVersion|kind):", block, re.MULTILINE))
