"""Chromium for the tests of the page, and axe-core to check it for accessibility."""

import os
import shutil
import tarfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache as once
from pathlib import Path

from playwright.async_api import Browser, Page, async_playwright, expect

from tools.build_docs import npm_package

AXE = "axe-core@4.14.1"
AXE_SHA256 = "e6b0ce02b84d892e2e33e403485e7f3d6c29e2be6df65daf44d89ba564139745"
FLAGS = [
    *("--disable-gpu", "--disable-quic", "--no-proxy-server", "--disable-background-networking"),
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
WIDE = {"width": 1280, "height": 900}
NARROW = {"width": 360, "height": 740}
MARKUP = "<img src=x onerror=console.error(1)><b id=injected>"

expect.set_options(timeout=30_000)


@once
def axe() -> str:
    """The source of axe-core. Its package is fetched once, and kept in the cache."""
    with tarfile.open(npm_package(AXE, AXE_SHA256)) as package:
        return package.extractfile("package/axe.min.js").read().decode()


@asynccontextmanager
async def chromium() -> AsyncIterator[Browser]:
    program = shutil.which("chromium") or shutil.which("chromium-browser")
    assert program, "chromium is missing; install it with: apt-get install chromium"
    async with (
        async_playwright() as playwright,
        await playwright.chromium.launch(executable_path=program, args=FLAGS) as browser,
    ):
        yield browser


@asynccontextmanager
async def tab(
    browser: Browser, url: str, *, excused: str | None = None, zone: str | None = None, size: dict = WIDE
) -> AsyncIterator[Page]:
    """An open page. In the end, its console must be empty but for lines with `excused`, and it asked nobody else."""
    console: list[str] = []
    asked: list[str] = []
    async with await browser.new_context(viewport=size, timezone_id=zone) as context:
        page = await context.new_page()
        page.on("console", lambda message: console.append(message.text))
        page.on("pageerror", lambda error: console.append(error.stack or error.message))
        page.on("request", lambda request: asked.append(request.url))
        await page.goto(url)
        try:
            yield page
        except AssertionError:
            print(*console, await page.locator("body").inner_text(), sep="\n")
            raise
    assert [line for line in console if not (excused and excused in line)] == []
    assert [other for other in asked if not other.startswith(url.partition("?")[0])] == []


async def violations(page: Page) -> list[str]:
    """All that axe finds, of any impact, in light and in dark."""
    found = []
    await page.evaluate(axe())
    for scheme in ("dark", "light"):
        await page.emulate_media(color_scheme=scheme)
        # Preloading would fetch the style sheets again.
        result = await page.evaluate("axe.run({preload: false, resultTypes: ['violations']})")
        assert result["passes"]
        found += [
            f"{scheme}: {rule['id']} ({rule['impact']}): {node['html']}: {node['failureSummary']}"
            for rule in result["violations"]
            for node in rule["nodes"]
        ]
    return found


async def too_wide(page: Page) -> list[str]:
    """The sections whose content does not fit, and the page itself."""
    return await page.locator("html, section, dialog").evaluate_all(
        "(all) => all.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.id || one.tagName)"
    )


async def screenshots(page: Page, name: str) -> None:
    """Light, dark and narrow, if VIPRING_SCREENSHOTS names a directory."""
    if directory := os.environ.get("VIPRING_SCREENSHOTS"):
        whole = not await page.locator("dialog[open]").count()
        for look, scheme, size in (
            ("narrow", "light", NARROW),
            ("dark", "dark", WIDE),
            ("light", "light", WIDE),
        ):
            await page.emulate_media(color_scheme=scheme)
            await page.set_viewport_size(size)
            await page.screenshot(
                path=Path(directory, f"{name}-{look}.png"), full_page=whole, animations="disabled"
            )
