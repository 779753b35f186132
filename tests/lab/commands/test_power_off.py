"""The page and `vipring drill --by-hand` watch one power cut.

VIPRING_SCREENSHOTS=DIRECTORY saves pictures. `ui.png` there is docs/figures/ui.png, made from this file alone, with
Debian's fonts-inter.
"""

import os
import re
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from chaos import install
from chaos.stage import Stage, until
from election.order import digest
from tests.lab.commands.conftest import declared_dead, healthy_tab
from tests.lab.support.browser import WIDE, expect, screenshots, violations
from tests.lab.support.doctor_lab import WEB
from tests.lab.support.drill_lab import AGREES_MS, SERVICE, drill_and_measure

pytestmark = [pytest.mark.alone, pytest.mark.timeout(180)]

SHOWS_WITHIN_S = 2.0
WHEN_SHOWN = """([id, text]) => { window.shown = new Promise((resolve) => {
    const place = document.getElementById(id);
    const look = () => place.textContent.includes(text) && resolve(Date.now() / 1000);
    new MutationObserver(look).observe(place, {subtree: true, childList: true, characterData: true});
}) }"""


@pytest.fixture(scope="module")
async def cut(lab, url, browser, served_since):
    """The owner of WEB has lost power, while a tab was open and a drill ran."""
    stage = Stage(lab)
    owner, *others = sorted(lab.nodes, key=lambda node: digest(node, WEB))
    seen = SimpleNamespace(owner=owner, heir=others[0], others=others)

    async def only_the_address_fails_over():
        return owner not in await stage.ready_nodes(SERVICE)

    async def pull_the_plug(_process):
        powered_off = await lab.power_off(owner)
        seen.at = powered_off + time.time() - time.monotonic()

    await stage.label(f"echo-{owner}", {install.BACKEND_LABEL: "no"})
    await until(f"the backend on {owner} is still there", only_the_address_fails_over, 20)
    async with healthy_tab(browser, url) as seen.page:
        assert await declared_dead(lab, lab.nodes, served_since) == set()
        await seen.page.evaluate(WHEN_SHOWN, ["findings", f"NodeDownwarningnode {owner}"])
        seen.drill = await drill_and_measure(lab, WEB, "--by-hand", once="pull the plug", act=pull_the_plug)
        yield seen


async def test_the_drill_measures_what_the_lab_measures(cut):
    said = cut.drill.said
    print(f"said {said}, recorded {cut.drill.recorded_ms:.1f} ms")
    assert said.gap_ms == pytest.approx(cut.drill.recorded_ms, abs=AGREES_MS)
    assert (said.owner, said.heir) == (cut.owner, cut.heir)
    assert 0 < said.noticed_ms < said.gap_ms + AGREES_MS


async def test_the_page_shows_it_within_two_seconds_and_it_is_the_only_death(lab, cut, served_since):
    page = cut.page
    owner = cut.owner
    heir = cut.heir
    await expect(page.locator("#findings")).to_contain_text("NodeDown")
    took = await page.evaluate("window.shown") - cut.at
    print(f"shown after {took:.2f} s")

    await expect(page.locator("#addresses tr", has_text="default/web")).to_contain_text(f"announced{heir}")
    lane = page.locator(".lane", has_text="default/web")
    # The same address has failed over in the earlier drills, so only its latest period and move count.
    await expect(lane.locator(".outage + .owned").and_(lane.locator(".period").last)).to_have_text(heir)
    moves = page.locator(".events li", has_text=re.compile(r"from n\d to "))
    await expect(moves.first).to_contain_text(re.compile(f"from {owner} to .*without an owner"))
    await expect(lane.locator(".faults")).to_contain_text(re.compile(r"no owner .*for [\d.]+ s at"))
    await expect(page.get_by_role("img", name="2 of 3 members are alive")).to_be_visible()
    assert await violations(page) == []
    await screenshots(page, "3-dead")
    if directory := os.environ.get("VIPRING_SCREENSHOTS"):
        await expect(lane.get_by_text(heir)).to_be_visible()
        above = {**WIDE, "x": 0, "y": 0, "height": (await page.locator("#sessions").bounding_box())["y"]}
        await page.screenshot(path=Path(directory, "ui.png"), full_page=True, clip=above)
    await lane.get_by_role("button", name=WEB).press("Enter")
    events = page.get_by_role("dialog").locator(".events")
    await expect(events).to_contain_text(f"{WEB} (default/web) moved from {owner} to {heir}")
    await expect(events).to_contain_text(f"{owner}: declared dead")
    await page.go_back()
    await expect(page.get_by_role("dialog")).to_be_hidden()
    assert await declared_dead(lab, cut.others, served_since) == {owner}
    assert 0 < took < SHOWS_WITHIN_S
