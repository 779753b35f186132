"""The power cut of `make test-website ARGS=--once`, as a test that a negative control can run. It needs root."""

import pytest

from bench import website


@pytest.mark.alone
@pytest.mark.slow(seconds=120)
@pytest.mark.timeout(1200)
def test_a_power_cut_in_the_ordinary_cluster_leaves_nothing_hanging(capsys, monkeypatch):
    # pytest keeps its own signal handlers.
    monkeypatch.setattr(website, "end_as_interrupted", lambda: None)
    if website.main(["--once"]):
        pytest.fail("".join(capsys.readouterr()))
