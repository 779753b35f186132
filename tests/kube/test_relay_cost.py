"""bench.relay works from end to end. Its figures are not judged here."""

import msgspec
import pytest

from bench import relay
from bench.pages import cost


@pytest.mark.slow(seconds=60)
def test_a_quick_run_has_every_figure(tmp_path):
    file = tmp_path / "relay.json"
    assert relay.main(["--quick", "--json", str(file)]) == 0
    facts = msgspec.json.decode(file.read_bytes(), type=relay.Facts)
    for side in (facts.off, facts.on, facts.release):
        assert min(side.gbit_s + side.connections_s + side.connections_cpu_s + side.core) > 0
    assert min(facts.on.pss_mb) > min(facts.off.pss_mb)
    assert all(min(row.death_ms + row.return_ms) > 0 for row in facts.verdicts)
    assert any(line.startswith("| 200 | 3 |") for line in cost.relay_table(file.read_bytes()))
