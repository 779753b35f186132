"""Who took over and when, from log lines."""

import pytest

from vipring.drill.phases import Takeover, death, entries, takeover

OWNER = """
{"ts":"2026-11-22T10:00:00.100000000Z","event":"drill","value":"earlier"}
Traceback (most recent call last):
{"ts":"2026-11-22T10:05:00.100000000Z","event":"drill","value":"now"}
"""
HEIR = """
{"ts":"2026-11-22T10:00:00.600000000Z","event":"announced","ip":"198.18.1.0","interface":"eth0"}
{"ts":"2026-11-22T10:05:00.500000000Z","event":"memberDead","member":"n9"}
{"ts":"2026-11-22T10:05:00.510000000Z","event":"memberDead","member":"n1"}
{"ts":"2026-11-22T10:05:00.570000000Z","event":"announced","ip":"198.18.1.9","interface":"eth0"}
{"ts":"2026-11-22T10:05:00.580000000Z","event":"announced","ip":"198.18.1.0","interface":"eth0"}
{"ts":"half
"""


def test_the_phases():
    died = death(entries(OWNER), "now")
    found = takeover({"n1": [], "n2": entries(HEIR), "n3": []}, "n1", "198.18.1.0", died)
    assert found.heir == "n2"
    assert found.noticed - died == pytest.approx(0.41, abs=1e-5)
    assert found.announced - died == pytest.approx(0.48, abs=1e-5)


def test_what_nobody_tells_is_not_known():
    assert death(entries(OWNER), "other") is None
    assert takeover({"n2": entries(HEIR)}, "n1", "198.18.1.0", 2e9) is None
    assert takeover({"n1": entries(HEIR)}, "n1", "198.18.1.0", 0.0) is None


def test_the_first_of_two_took_over():
    early, late = (
        entries(f'{{"ts":"2026-11-22T10:00:0{at}Z","event":"announced","ip":"198.18.1.0"}}') for at in (1, 2)
    )
    assert takeover({"n2": late, "n3": early}, "n1", "198.18.1.0", 0.0) == Takeover("n3", None, early[0].at)
