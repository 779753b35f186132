"""The manual as the web page's server renders it."""

import re
from functools import cache
from urllib.parse import urljoin

from vipring import manual
from vipring.health import catalog
from vipring.ui import manualpages


@cache
def page(name: str) -> str:
    body, _ = manualpages.read(name)
    return body.decode()


def resolves(url: str) -> bool:
    name, _, anchor = url.removeprefix(manualpages.PREFIX).partition("#")
    return name in manual.pages() and (not anchor or f' id="{anchor}"' in page(name))


def test_every_finding_links_to_its_section():
    assert [kind for kind in catalog.CATALOG if not resolves(f"/{catalog.manual(kind)}")] == []


def test_the_links_of_troubleshooting_and_installation_lead_to_sections():
    for name in (manual.FINDINGS, "reference/gitops.md"):
        links = re.findall(r'<a href="(?!https://)([^"]+)"', page(name).partition("<main")[2])
        assert links
        assert [link for link in links if not resolves(urljoin(manualpages.PREFIX + name, link))] == []


def test_comments_and_diagrams_are_left_out():
    assert "checked:" not in page(manual.FINDINGS)
    assert "flowchart" not in page("reference/failover.md")
