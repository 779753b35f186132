"""What the relay's rules declare. Everything else in their table is deleted, so no name may be missed."""

import re

import pytest

from announcer.relay.kernel.leftovers import Declared
from announcer.relay.ruleset import rules
from announcer.relay.ruleset.unknown import TAGS, Timeouts


def test_names_are_sorted_by_their_kind():
    script = """
    table ip example {
        set addresses { type ipv4_addr; }
        map hops { type ipv4_addr : verdict; }
        counter held {}
        chain entry {
            ip daddr @addresses counter name held jump elsewhere
        }
    }"""
    assert Declared.by(script) == ({"entry"}, {"addresses", "hops"}, {"held"})


@pytest.mark.parametrize("version", [4, 6])
@pytest.mark.parametrize("spreading", [False, True])
def test_all_that_a_rule_refers_to_counts_as_declared(version, spreading):
    script = rules.script(
        version,
        timeouts=Timeouts(120, (10, 60)),
        tag=TAGS[0],
        keep_elements=True,
        spreading=spreading,
        client_lists=[1],
    )
    script = re.sub(r"#.*", "", script)
    declared = Declared.by(script)
    assert set(re.findall(r"\b(?:jump|goto) (\w+)", script)) - declared.chains == set()
    assert set(re.findall(r"@(\w+)\b(?!,)", script)) - declared.sets == set()
    assert set(re.findall(r"\bcounter name (\w+)", script)) - declared.counters == set()
