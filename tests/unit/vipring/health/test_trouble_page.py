"""docs/reference/trouble.md has one entry for each kind of finding."""

import re

from tests.unit.pages import DOCS, ROOT, resolves
from vipring.health.catalog import CATALOG, manual


def test_the_page_and_the_catalog_have_the_same_ids():
    entries = re.findall(r"^### (.+)\n+[^#\n]", (DOCS / "reference/trouble.md").read_text(), re.MULTILINE)
    assert sorted(entries) == sorted(CATALOG)


def test_the_link_of_each_finding_leads_to_its_entry():
    assert [kind for kind in CATALOG if not resolves(manual(kind), ROOT / "README.md")] == []
