"""A sample of tests/lab/differential, with fixed seeds."""

import contextlib
import io
import re

from tests.lab.differential.compare import compare
from tests.lab.differential.faults import RESET_IN_TIME
from tests.lab.differential.schedules import schedule_of
from tests.lab.differential.situations import situation_of
from tests.lab.support.relay.relay_cases import Cases

CASES = Cases()
SITUATIONS = range(4, 12)
SCHEDULES = (9, 12, 13, 15)


@CASES.add
def no_flow_fares_worse_with_the_relay_or_breaks_in_a_short_fault():
    for plays in (map(situation_of, SITUATIONS), map(schedule_of, SCHEDULES)):
        kinds = {(each.setting.spread, each.setting.version) for each in plays}
        assert len(kinds) == 4, "both IP versions, with spreading and without"
    with contextlib.redirect_stdout(io.StringIO()) as output:
        failed = compare(SITUATIONS, SCHEDULES)
    print(output.getvalue())
    assert not failed
    assert re.search(r"\d better", output.getvalue()), "the relay did nothing"
    assert RESET_IN_TIME in output.getvalue(), "no node died"
