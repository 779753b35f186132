"""A sample of tests/lab/differential, with fixed seeds."""

import contextlib
import io
import re

from tests.lab.differential.__main__ import compare
from tests.lab.differential.situations import situation_of
from tests.lab.support.relay.relay_cases import Cases

CASES = Cases()
SEEDS = range(1, 26)


@CASES.add
def no_flow_fares_worse_with_the_relay():
    kinds = {(bool(each.spread), each.version) for each in map(situation_of, SEEDS)}
    assert len(kinds) == 4, "both IP versions, with spreading and without"
    with contextlib.redirect_stdout(io.StringIO()) as output:
        failed = compare(SEEDS)
    print(output.getvalue())
    assert not failed
    assert re.search(r"\d better", output.getvalue()), "the relay did nothing"
