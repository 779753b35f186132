"""bench.resets with a tenth of its size: real speakers reset the connections to marked Pods, and no others.

Its times are not judged here.
"""

import msgspec
import pytest

from bench import resets


@pytest.mark.alone
@pytest.mark.timeout(200)
@pytest.mark.slow(seconds=20)
def test_real_speakers_reset_exactly_the_connections_to_marked_pods(tmp_path):
    file = tmp_path / "resets.json"
    resets.main(["--quick", "--runs", "1", "--json", str(file)])
    facts = msgspec.json.decode(file.read_bytes(), type=resets.Facts)
    (run,) = facts.runs
    assert (run.reset, run.wrongly_reset) == (facts.doomed, 0)
    assert run.first_s > 0
