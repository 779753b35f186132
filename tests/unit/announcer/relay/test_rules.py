"""What the text of the rules must avoid, so that it works on users' nodes."""

import itertools
import re

import pytest

from announcer.relay.kernel.refusals import explain
from announcer.relay.kernel.tee import Tee
from announcer.relay.ruleset import rules
from announcer.relay.ruleset.unknown import Timeouts

STANDARD_PRIORITIES = {-450, -400, -300, -225, -200, -150, -100, 0, 50, 100, 225, 300}
"""linux/netfilter_ipv4.h. The table raw has -450 with its option raw_before_defrag."""
OTHERS = {
    "prerouting": STANDARD_PRIORITIES | {-110},
    "forward": {-225, -150, -110, 0, 50},
    "output": STANDARD_PRIORITIES | {-110, -90},
    "postrouting": STANDARD_PRIORITIES,
}
"""The priorities at each hook of the standard tables, and of kube-proxy's chains."""
REVIEWED_NAMES = """
    answering dropped expiring forward hash held live neighbours output
    refused relayed search spread spreading unconfirmed unknown
"""
"""nft 0.9.8 accepts these. It has far more keywords than later versions, such as `tag`."""


def text_of(version: int, spreading: bool, tee: bool) -> str:
    text = rules.script(
        version,
        timeouts=Timeouts(120, (10, 60)),
        tag=0x8123,
        keep_elements=True,
        spreading=spreading,
        ipvs=not spreading,
        client_lists=[7],
    )
    return re.sub(r"#.*", "", Tee(version, []).rewrite_script(text) if tee else text)


@pytest.fixture(params=itertools.product((4, 6), (False, True), (False, True)), ids=str)
def script(request) -> str:
    return text_of(*request.param)


@pytest.mark.parametrize("version", [4, 6])
@pytest.mark.parametrize("spreading", [False, True])
def test_with_tee_no_dup_is_left_and_no_counter_is_lost(version, spreading):
    """A new form of `dup` needs its counterpart in announcer/relay/kernel/tee.py."""
    with_dup, with_tee = (text_of(version, spreading, tee) for tee in (False, True))
    assert not re.findall(r"\bdup\b|flush table", with_tee)
    assert re.findall(r"counter name \w+", with_tee) == re.findall(r"counter name \w+", with_dup)
    assert set(re.findall(r"@(?!th,)(\w+)", with_tee)) <= set(re.findall(r"(?:set|map) (\w+) \{", with_tee))


def test_no_map_is_used_as_a_set(script):
    """Linux refuses that before 6.5."""
    maps = set(re.findall(r"\bmap (\w+) \{", script))
    assert maps
    assert not maps & set(re.findall(r"(?<!map )@(\w+)", script))


def test_no_priority_is_shared_with_another_table(script):
    """The order of chains with one priority depends on which was created first."""
    hooks = re.findall(r"hook (\w+) priority (-?\d+);", script)
    assert len(hooks) == script.count(" hook ") > 0
    assert not [(hook, priority) for hook, priority in hooks if int(priority) in OTHERS[hook]]


def test_no_element_holds_an_index_of_an_interface(script):
    """A saved ruleset would not load before that interface exists."""
    assert not re.findall(r"\b(?:iface_index|iif|oif)\b", script)


def test_nothing_is_shifted(script):
    """nftables 1.1.3 takes the result for an integer, which is no priority."""
    assert not re.findall(r"<<|>>|[lr]shift", script)


def test_no_name_is_a_keyword_of_an_old_nft(script):
    """No keyword has an underscore. Try any other new name with nft 0.9.8, and then list it."""
    names = set(re.findall(r"\b(?:chain|set|map|counter) ([a-z]+) \{", script))
    assert names
    assert names <= set(REVIEWED_NAMES.split())


@pytest.mark.parametrize(
    ("message", "refused", "expected"),
    [
        (
            "No such file or directory",
            "dup to ip6 daddr",
            "the module nft_dup_ipv6 is missing, or must be loaded at boot",
        ),
        (
            "No such file or directory",
            "jhash ip6 saddr mod 4",
            "the module nft_hash is missing, or must be loaded at boot",
        ),
        (
            "No such file or directory",
            "counter relayed",
            "the module nft_counter is missing, or must be loaded at boot",
        ),
        (
            "No such file or directory",
            "counter name a dup to b",
            "the module nft_dup_ipv6 or nft_objref is missing, or must be loaded at boot",
        ),
        ("No such file or directory", "jump there", "No such file or directory: `jump there`"),
        ("Invalid argument", "dup to   ip6 daddr", "Invalid argument: `dup to ip6 daddr`"),
        ("Operation not permitted", "tcp urgptr set 0x8123", "Operation not permitted: `tcp urgptr set TAG`"),
    ],
)
def test_an_error_names_the_module_or_the_expression(message, refused, expected):
    first = f"/f:1:2-3: Error: Could not process rule: {message}\n  ct state new {refused} drop\n"
    assert explain(f"{first}{' ' * 15}{'^' * len(refused)}\nError: a later one\n", 6) == expected


def test_an_error_without_a_rule_is_kept():
    assert explain("libnftables.so.1: cannot open", 4) == "libnftables.so.1: cannot open"
    assert explain("", 4) == ""


def test_unusual_timeouts_give_no_range_that_nft_refuses():
    """A saved ruleset has whole seconds, and must load too."""
    states = {
        "time_wait": 120,
        "fin_wait": 121,
        "syn_sent": 123,
        "unacknowledged": 300,
        "established": 5_000_000,
    }
    text = rules.script(4, timeouts=Timeouts.of(states), tag=0x8123, keep_elements=False)
    assert re.findall(r"ct expiration != (\d+)s-(\d+)s", text) == [("124", "299")]
