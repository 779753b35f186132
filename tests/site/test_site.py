"""The site of `make docs`, in Chromium. VIPRING_SCREENSHOTS=DIRECTORY saves pictures of it."""

import re
import threading
from collections import Counter
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from tests.lab.support.browser import NARROW, chromium, expect, screenshots, tab
from tests.unit.pages import PAGES, ROOT, anchors, name
from tools import build_docs
from tools.build_image import BuildError

pytestmark = [pytest.mark.system, pytest.mark.timeout(180)]

DIAGRAMS = {page: page.read_text().count("\n```mermaid") for page in PAGES}


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_) -> None: ...


def address(page: Path) -> str:
    """A page's path on the site."""
    return name(page).removesuffix("README.md").replace(".md", "/")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    work = tmp_path_factory.mktemp("docs")
    build_docs.prepare(work)
    return build_docs.render(work)


@pytest.fixture(scope="module")
def url(site: Path) -> Iterator[str]:
    """Below a path, as on GitHub Pages."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=site.parent)) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/{site.name}/"
        server.shutdown()
        thread.join()


@pytest.fixture(scope="module")
async def browser():
    async with chromium() as running:
        yield running


@pytest.mark.parametrize("link", ["missing.md", "reference/trouble.md#missing"])
def test_a_broken_link_fails_the_build(link: str, tmp_path: Path) -> None:
    build_docs.prepare(tmp_path)
    (tmp_path / "source" / "docs" / "new.md").write_text(f"# New\n\n[broken]({link})\n")
    with pytest.raises(BuildError, match="does not exist"):
        build_docs.render(tmp_path)


def test_every_page_has_the_blocks_and_anchors_that_it_has_on_github(site: Path) -> None:
    # The site's Markdown is not CommonMark. For example, it needs an empty line before a list.
    def blocks(html: str) -> Counter:
        return Counter(re.findall(r"<(h[1-6]|li|ol|ul|tr|t[hd]|pre)\b", html))

    github = MarkdownIt().enable("table")
    differing = {}
    for page in PAGES:
        html = (
            (site / address(page) / "index.html")
            .read_text()
            .partition("<article")[2]
            .partition("</article>")[0]
        )
        ours, theirs = blocks(html), blocks(github.render(page.read_text()))
        lost = anchors(page) - set(re.findall(r'<h[1-6] id="([^"]+)"', html))
        if ours != theirs or lost:
            differing[name(page)] = (ours - theirs, theirs - ours, lost)
    assert differing == {}


def test_no_page_loads_a_file_of_another_site(site: Path) -> None:
    loads = re.compile(r"""<(?:script|link|img|iframe)\b[^>]*\b(?:src|href)=["']?(?:https?:)?//""")
    assert [page for page in site.rglob("*.html") if loads.search(page.read_text())] == []


@pytest.mark.parametrize(
    ("word", "right"),
    [
        ("drain", "docs/guide/routine-tasks/"),
        ("Talos", "docs/reference/platforms/"),
        ("strictARP", "docs/reference/platforms/"),
        ("pending", "docs/reference/trouble/"),
    ],
)
async def test_the_first_three_hits_include_the_right_page(browser, url: str, word: str, right: str) -> None:
    async with tab(browser, url) as page:
        await page.get_by_role("button", name="Search").click()
        await page.get_by_role("combobox").fill(word)
        hits = page.locator("ol > li > a:has(mark)")
        await expect(hits.first).to_be_visible()
        found = await hits.evaluate_all("(all) => all.map((one) => one.href)")
        print(word, *found[:3], sep="\n  ")
        await screenshots(page, f"search-{word}")
        assert url + right in [re.split("[?#]", each)[0] for each in found[:3]]


@pytest.mark.parametrize("source", [page for page, count in DIAGRAMS.items() if count], ids=name)
async def test_every_diagram_is_drawn(browser, url: str, source: Path) -> None:
    async with tab(browser, url) as page:
        await page.goto(url + address(source))
        # The theme replaces the text with a drawing in a closed shadow root.
        await expect(page.locator("div.mermaid")).to_have_count(DIAGRAMS[source])
        await expect(page.locator("div.mermaid").last).to_be_visible()
        await screenshots(page, f"site-{source.stem}")


@pytest.mark.parametrize(
    "source",
    ["README.md", "docs/reference/services.md", "docs/reference/cli.md", "docs/reference/platforms.md"],
)
async def test_a_page_fits_a_phone(browser, url: str, source: str) -> None:
    async with tab(browser, url) as page:
        await page.set_viewport_size(NARROW)
        await page.goto(url + address(ROOT / source))
        assert await page.evaluate("document.documentElement.scrollWidth") <= NARROW["width"]
        await screenshots(page, f"site-{Path(source).stem}")


async def test_the_colours_follow_the_system_and_the_switch(browser, url: str) -> None:
    async with tab(browser, url) as page:
        body = page.locator("body")
        await expect(body).to_have_attribute("data-md-color-scheme", "default")
        await page.emulate_media(color_scheme="dark")
        await expect(body).to_have_attribute("data-md-color-scheme", "slate")
        await page.get_by_title("Switch to light mode").click()
        await expect(body).to_have_attribute("data-md-color-scheme", "default")
