"""bench.spread_maps works from end to end. Its times are not judged here."""

import msgspec
import pytest

from bench import spread_maps


@pytest.mark.slow(seconds=5)
def test_a_quick_run_has_every_figure(tmp_path):
    file = tmp_path / "spread_maps.json"
    assert spread_maps.main(["--quick", "--json", str(file)]) == 0
    cluster, local = msgspec.json.decode(file.read_bytes(), type=spread_maps.Facts).rows
    assert (cluster.maps, local.maps) == (1, 2)
    assert 0 < cluster.cut_off_ms[0] <= cluster.death_ms[0]
    assert 0 < cluster.rewritten[0] < 0.5
