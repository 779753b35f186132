import pytest

from election import spread


@pytest.fixture(autouse=True)
def _small_maps(monkeypatch):
    """A bucket map has only two parts."""
    monkeypatch.setattr(spread, "BUCKETS", 2 * spread.BUCKETS // spread.PARTS)
    monkeypatch.setattr(spread, "PARTS", 2)
