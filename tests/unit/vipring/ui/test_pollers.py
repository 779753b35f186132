"""When the page stays live, and when it keeps the last known state."""

import json

import pytest
from msgspec.structs import replace

from tests.clusters import snapshot
from tests.unit.vipring.health.snapshots import ALL, speaker
from vipring.kube.client import Where
from vipring.ui.board import OVERVIEW, About, Board
from vipring.ui.pollers import Pollers

REFUSED = {"status": None, "silence": "403 Forbidden", "refused": True}


@pytest.mark.parametrize(
    ("later", "stale", "verdict"),
    [
        (speaker(snapshot(), "n2", **REFUSED), False, "unknown"),
        (replace(snapshot(), table=None, table_answered="", unread={"table": "nothing"}), False, "unknown"),
        (speaker(snapshot(), *ALL, **REFUSED), True, "well"),
        (replace(snapshot(), failure="connection refused"), True, "well"),
    ],
)
async def test_the_page_is_live_while_any_speaker_answers(later, stale, verdict):
    board = Board(About(source="lab", namespace="metallb-system"))
    pollers = Pollers(board, Where())
    for each in (snapshot(), later):
        pollers._post_overview(each)
    entry = (await board.wait_for_news({})).entries[OVERVIEW]
    assert (entry.stale, json.loads(bytes(entry.document))["verdict"]) == (stale, verdict)
