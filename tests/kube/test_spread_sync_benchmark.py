"""bench.spread_sync works from end to end. Its times are not judged here."""

import msgspec
import pytest

from bench import spread_sync


@pytest.mark.slow(seconds=40)
@pytest.mark.timeout(600)
def test_a_quick_run_has_every_figure(tmp_path):
    file = tmp_path / "spread_sync.json"
    assert spread_sync.main(["--quick", "--json", str(file)]) == 0
    facts = msgspec.json.decode(file.read_bytes(), type=spread_sync.Facts)
    assert min(*facts.plain_s, *facts.spread_s, facts.listings[0].elements) > 0
