"""Every variant of the relay's rules loads with the nftables of Debian 12, 13 and testing. It needs root."""

import itertools
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from announcer.relay.kernel.tee import Tee
from announcer.relay.ruleset import rules
from announcer.relay.ruleset.unknown import Timeouts
from tests import debian
from tests.namespaces import Namespace

# The first run downloads each release's index.
pytestmark = pytest.mark.timeout(300)
SUITES = ("bookworm", "trixie", "forky")
TIMEOUTS = Timeouts(120, (10, 30, 60), (300, 432_000))
EVERYTHING = {"spreading": True, "ipvs": True, "client_lists": [7]}
CHANGES = (
    {"keep_elements": False},
    {"keep_elements": True, **EVERYTHING},
    {"keep_elements": True, "on_demand": ()},
    {"keep_elements": False, **EVERYTHING, "list_size": 100},
)
"""Arguments of `rules.script`. Each script replaces the table of the one before."""


def scripts() -> Iterator[str]:
    for version, tee in itertools.product((4, 6), (True, False)):
        for change in CHANGES:
            text = rules.script(version, timeouts=TIMEOUTS, tag=0x8123, **change)
            # Tee flushes only the chains that it has found, and here it has found none.
            flush = f"flush table {'ip' if version == 4 else 'ip6'} {rules.TABLE}\n" * change["keep_elements"]
            yield flush + Tee(version, []).rewrite_script(text) if tee else text


@pytest.mark.parametrize("suite", SUITES)
def test_the_rules_load_and_so_does_their_listing(suite: str) -> None:
    nft = str(debian.nft(suite))
    with ExitStack() as stack:
        node = Namespace(None, stack)
        for text in scripts():
            node.run(nft, "-f", "-", text=text)
        node.run(
            "sh", "-ec", 'saved=$("$0" list ruleset); printf "flush ruleset\n%s\n" "$saved" | "$0" -f -', nft
        )
