"""A lab with layer 2 and BGP, its page, and a browser."""

import time
from contextlib import asynccontextmanager

import pytest

from chaos.lab import page as served
from chaos.stage import Stage
from tests.lab.support import doctor_lab, drill_lab
from tests.lab.support.browser import chromium, expect, tab
from tests.lab.support.doctor_lab import WEB, tcp_service


async def declared_dead(lab, by, since=0):
    entries = await Stage(lab).logs(by)
    return {each.line.member for each in entries if each.line.event == "memberDead" and each.at > since}


@pytest.fixture(scope="package")
async def lab():
    async with doctor_lab.empty_lab(restart_s=drill_lab.SETTINGS.restart_s) as running:
        await running.apply([tcp_service("api", "198.18.1.6"), tcp_service("mail", "198.18.1.10")])
        await doctor_lab.install_vipring(running)
        await running.apply(tcp_service(drill_lab.SERVICE, WEB, ports=drill_lab.PORTS))
        await drill_lab.until_ready(Stage(running))
        assert await declared_dead(running, running.nodes) == set()
        yield running


def command(lab, *flags):
    return served.page(lab.kubeconfig, lab.run_dir / "page.log", "--port", "0", *flags)


@pytest.fixture(scope="package")
def served_since():
    """The wall clock's time before the page was first served."""
    return time.time()


@pytest.fixture(scope="package")
async def url(lab, served_since):
    async with command(lab) as address:
        yield address


@pytest.fixture(scope="package")
async def browser():
    async with chromium() as running:
        yield running


@asynccontextmanager
async def healthy_tab(browser, url, **more):
    async with tab(browser, url, **more) as page:
        await expect(page.locator("body:not(.outdated) h1")).to_have_attribute("data-verdict", "well")
        yield page
