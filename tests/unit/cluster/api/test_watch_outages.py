"""Many watches in virtual time, while their API servers restart or are restored."""

import random
from collections import Counter

import pytest

from cluster.api.watch import ListWatch, OpenWatch, RequestPage
from cluster.errors import UnreachableError
from cluster.objects import Service
from tests.unit.cluster.support import page, seeded, service

SPEAKERS = 200
DOWN = UnreachableError("refused")
BREAK = 100.0


def follow(rng, is_up, revision):
    """A watch from version 1000 breaks. Returns when it listed, when it watched again, and what it knows then."""
    core = ListWatch(Service, rng=random.Random(rng.random()))
    core.start()
    core.receive_page(page(1000, service("lost", 990)), 0.0)
    core.watch_opened(0.0)
    core.take_outputs()
    now = BREAK
    lists = []
    core.request_failed(DOWN, now)
    while True:
        match [each for each in core.take_outputs() if isinstance(each, RequestPage | OpenWatch)]:
            case []:
                now = core.next_deadline()
                core.handle_timer(now)
            case _ if not is_up(now - BREAK):
                core.request_failed(DOWN, now)
            case [RequestPage(version_only=version_only)]:
                lists += [] if version_only else [now - BREAK]
                core.receive_page(page(revision, service("restored", 500)), now)
            case _:
                return lists, now - BREAK, list(core.store)


@pytest.mark.parametrize("revision", [900, 1100])
@pytest.mark.parametrize("outage_s", [3, 10, 600])
def test_all_list_once_after_a_restore_and_not_at_once(outage_s, revision):
    _, rng = seeded()
    results = [follow(rng, lambda after_s: after_s >= outage_s, revision) for _ in range(SPEAKERS)]
    assert all(len(lists) == 1 and known == ["d/restored"] for lists, _, known in results)
    assert max(back_s for _, back_s, _ in results) <= outage_s + 20
    assert max(Counter(int(lists[0]) for lists, _, _ in results).values()) < SPEAKERS / 2


def test_nobody_lists_if_another_server_answers():
    _, rng = seeded()
    assert not any(follow(rng, lambda _: True, 1100)[0] for _ in range(SPEAKERS))


def test_few_list_while_every_third_connection_still_goes_to_the_stopped_server():
    _, rng = seeded()
    lists = [follow(rng, lambda _: rng.random() > 1 / 3, 1100)[0] for _ in range(SPEAKERS)]
    assert sum(map(len, lists)) < SPEAKERS / 4
