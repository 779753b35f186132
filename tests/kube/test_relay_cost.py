"""bench.relay works from end to end. Its figures are not judged here."""

import msgspec
import pytest

from bench import relay
from bench.relay_traffic import CASES


@pytest.mark.slow(seconds=100)
def test_a_quick_run_has_every_figure(tmp_path):
    file = tmp_path / "relay.json"
    assert relay.main(["--quick", "--json", str(file)]) == 0
    facts = msgspec.json.decode(file.read_bytes(), type=relay.Facts)
    assert [row.case for row in facts.traffic if row.off_us > 0] == [case.name for case in CASES]
    assert [min(node.off_s + node.on_s) > 0 for node in facts.sync.nodes] == [True] * relay.NODES
    assert facts.proxy_mode == "nftables"
    assert min(facts.rest.off.core + facts.rest.on.core) > 0
    assert min(facts.rest.on.pss_mb) > min(facts.rest.off.pss_mb)
    assert all(min(row.death_ms + row.return_ms) > 0 for row in facts.verdicts)
