"""Smaller constants, which keep the simulated clusters cheap."""

import struct

import pytest

from election import spread
from speaker.relay.planning import formerowners, spreading


@pytest.fixture(autouse=True)
def _short_memory(monkeypatch):
    """The rules keep former owners, and addresses that were spread, for seconds instead of an hour."""
    for module in (formerowners, spreading):
        monkeypatch.setattr(module, "LINGER_S", 5.0)


@pytest.fixture(autouse=True)
def _small_maps(monkeypatch):
    """Each part of a map has four buckets. Maps of the full size would double the tests' time."""
    monkeypatch.setattr(spread, "BUCKETS", 4 * spread.PARTS)
    monkeypatch.setattr(spread, "_DRAWS", struct.Struct(">4I"))
