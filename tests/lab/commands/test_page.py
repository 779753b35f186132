"""The page in Chromium, served by the real command from a lab with layer 2 and BGP.

VIPRING_SCREENSHOTS=DIRECTORY saves pictures of it.
"""

import re
import time
from collections import Counter
from contextlib import AsyncExitStack

import anyio
import httpx2
import msgspec
import pytest

from chaos.lab.apiserver.faults import Faults
from chaos.lab.apiserver.server import ADMIN
from chaos.stage import Stage, until
from tests.lab.commands.conftest import command, healthy_tab
from tests.lab.support import doctor_lab
from tests.lab.support.browser import MARKUP, expect, screenshots, tab
from tests.lab.support.doctor_lab import WEB, tcp_service
from vipring.ui.board import HOLD_S, IDLE_S
from vipring.ui.pollers import OVERVIEW_S, TIMELINE_S

pytestmark = [pytest.mark.alone, pytest.mark.timeout(180)]


async def test_the_page_shows_a_healthy_cluster(lab, url, browser):
    async with healthy_tab(browser, url) as page:
        (vip,) = [vip for vip in (await Stage(lab).status("n1")).vips if vip.address == WEB]
        row = page.locator("#addresses tr", has_text="default/web")
        await expect(row).to_contain_text(f"default/webannounced{vip.owner}")
        await expect(page.locator(".lane", has_text="default/web").locator(".period").last).to_have_text(
            vip.owner
        )
        await expect(page.get_by_role("img", name="3 of 3 members are alive")).to_be_visible()
        await expect(page.locator("#sessions")).to_contain_text("3 of 3 established")
        await expect(page.locator("#source")).to_have_text("lab · metallb-system")
        await screenshots(page, "3-healthy")
        dialog = page.get_by_role("dialog")
        await row.get_by_role("button", name=WEB).click()
        await expect(dialog.locator("tbody tr")).to_contain_text([f"1{vip.owner}owner", "2n", "3n"])
        await expect(dialog).to_contain_text(re.compile("3 of 3 ready.*announcing on eth0.*relay"))
        await screenshots(page, "3-address")
        await page.keyboard.press("Escape")
        await page.locator("#addresses").get_by_role("button", name=doctor_lab.ROUTED).click()
        await expect(dialog.get_by_role("table", name="BGP routes").locator("tbody tr")).to_contain_text(
            [lab.node_address(node) for node in lab.nodes]
        )
        await screenshots(page, "3-routes")
        await dialog.get_by_role("button", name="n1").click()
        await expect(dialog.get_by_role("table", name="BGP sessions")).to_contain_text("established")
        await screenshots(page, "3-node")
        await page.go_back()
        await expect(dialog.get_by_role("table", name="BGP routes")).to_be_visible()
    async with httpx2.AsyncClient(trust_env=False) as http:
        assert (await http.get(f"{url}news", headers={"host": "rebound.test"})).status_code == 403
    assert (lab.run_dir / "page.log").read_text() == "vipring: the page is served until Ctrl-C\n"


async def test_tabs_share_one_poll_and_without_a_tab_there_is_none(lab, url, browser):
    async def asked() -> int:
        counts = Counter()
        for line in (await lab.api.get("/lab/requests", dict))["requests"]:
            counts[line["user"], line["resource"]] += line["count"]
        return counts[ADMIN, "pods/proxy"]

    async def per_second(seconds: float) -> float:
        before = await asked()
        began = time.monotonic()
        await anyio.sleep(seconds)  # the time over which requests are counted
        return (await asked() - before) / (time.monotonic() - began)

    async def like_a_tab() -> None:
        known = {}
        async with httpx2.AsyncClient(trust_env=False) as http:
            while True:
                entries = (await http.get(f"{url}news", params=known)).json()["entries"]
                known = {name: entry["revision"] for name, entry in entries.items()}

    async with healthy_tab(browser, url), anyio.create_task_group() as others:
        for _ in range(3):
            others.start_soon(like_a_tab)
        four = await per_second(2)
        others.cancel_scope.cancel()
    # Three speakers and two controllers for the overview, and the speakers for the timeline.
    one = 5 / OVERVIEW_S + 3 / TIMELINE_S
    print(f"requests a second: {four:.1f} with four tabs")
    assert 0 < four < 1.25 * one

    async def quiet() -> bool:
        return await per_second(1) == 0

    await until("the cluster is polled without a tab", quiet, HOLD_S + IDLE_S + 2)


async def test_an_annotation_stays_text(lab, url, browser):
    service = tcp_service("markup")
    service["metadata"]["annotations"] = {"metallb.io/address-pool": MARKUP}
    await lab.apply(service)
    try:
        async with tab(browser, url) as page:
            await expect(page.locator("#findings")).to_contain_text(MARKUP)
            await expect(page.locator("#injected, main img")).to_have_count(0)
    finally:
        await lab.api.delete("/api/v1/namespaces/default/services/markup")


async def test_the_page_says_when_the_cluster_or_the_command_is_gone(lab, browser):
    async with AsyncExitStack() as running:
        url = await running.enter_async_context(command(lab, "--context", "lab"))
        # Chromium reports every request that fails.
        async with healthy_tab(browser, url, excused="net::ERR_") as page:
            alert = page.get_by_role("alert")
            await lab.api.replace("/lab/faults", Faults(error_code=500, users=(ADMIN,)), msgspec.Raw)
            try:
                await expect(alert).to_contain_text(
                    re.compile("cannot be read: .*fault of the lab.* as it was at")
                )
                await expect(page.locator("h1")).to_contain_text("Last known")
                await expect(alert.locator("code").first).to_contain_text("--context lab")
                await screenshots(page, "3-no-contact")
            finally:
                await lab.api.replace("/lab/faults", Faults(), msgspec.Raw)
            await expect(alert).to_be_empty()
            await running.aclose()
            await expect(alert).to_contain_text("vipring ui has ended")
            await expect(page).to_have_title(re.compile("^Disconnected"))
