"""The upgrade from the latest release and the rollback to it, and the migration of every release's tables.

These need the repository's history, and Linux 6.5 for the rules of 0.2.0. So they are not part of the main suite.
"""

import pytest

from chaos import released
from tests import debian
from tests.lab.support.relay import upgrade_cases
from tests.lab.support.relay.case_runs import run_case


@pytest.fixture(scope="module", autouse=True)
def _fetched() -> None:
    """A case has no network to download a program, and too little time to compile several releases."""
    for commit in upgrade_cases.RELEASES:
        released.sources(commit)
    debian.nft(upgrade_cases.NFT_SUITE)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", upgrade_cases.CASES)
def test_upgrade(name: str) -> None:
    run_case(upgrade_cases, name)
