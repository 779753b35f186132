"""The cluster of the single cases."""

import pytest

from tests.simulation.reporter import kubernetes
from tests.simulation.reporter.world import World


@pytest.fixture
def website():
    """Makes a cluster with one Pod of one Service on each node. No rule may be broken in it."""
    made = []

    def make(size=3, *, prepare=lambda _: None, **options):
        world = World(1, size, **options)
        for node in world.machines:
            world.kubernetes.add_pod(f"app-{node}", node)
        world.kubernetes.add_service("app", list(world.kubernetes.kinds))
        prepare(world)
        made.append(world)
        return world.start()

    yield make
    assert [fault for world in made for fault in world.referee.faults] == []


@pytest.fixture
def _real_grace(monkeypatch):
    """Kubernetes waits as long as it really does, and so does not do the reporter's work within a case."""
    monkeypatch.setattr(kubernetes, "GRACE_S", 50.0)
