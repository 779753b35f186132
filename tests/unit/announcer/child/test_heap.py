"""A process whose live objects stay the same does not grow."""

import gc
import sys

import pytest

from announcer.child.heap import PAUSE_S, Heap


@pytest.fixture(autouse=True)
def small_heap(monkeypatch):
    """Earlier tests can leave so large a heap that its share would exceed the free lists."""
    monkeypatch.setattr("announcer.child.heap.SLACK_SHARE", 0.0)


@pytest.fixture
def collections(monkeypatch):
    found = []
    collect = gc.collect
    monkeypatch.setattr(gc, "collect", lambda: found.append(collect()))
    return found


def fill_free_lists():
    """Python keeps the tuples of a burst for later use."""
    burst = [(None,) * size for size in range(1, 20) for _ in range(2000)]
    burst.clear()


def test_the_free_lists_are_emptied():
    heap = Heap()
    heap.trim(0)
    heap.trim(PAUSE_S)
    before = sys.getallocatedblocks()
    fill_free_lists()
    assert sys.getallocatedblocks() > before + 20_000
    heap.trim(2 * PAUSE_S)
    assert sys.getallocatedblocks() < before + 1000


def test_it_collects_only_after_growth_and_a_pause(collections):
    heap = Heap()
    heap.trim(0)
    heap.trim(PAUSE_S / 2)
    assert not collections
    heap.trim(PAUSE_S)
    heap.trim(10 * PAUSE_S)
    assert len(collections) == 1
    for now in (11 * PAUSE_S, 11.5 * PAUSE_S):
        fill_free_lists()
        heap.trim(now)
    assert len(collections) == 2
