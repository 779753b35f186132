"""The real responder process on real interfaces, asked from the other end of a wire."""

from typing import Any

import pytest
from scapy.layers.l2 import ARP, Ether

from tests.lab.support.responder.responder_hosts import CLIENT_IP, CLIENT_MAC, HOST_MAC, VIP
from tests.lab.support.responder.responder_runs import play


@pytest.fixture(scope="module")
def answers() -> dict[str, Any]:
    return play("answers")


@pytest.mark.parametrize(
    ("name", "sender"), [("broadcast", CLIENT_IP), ("unicast", CLIENT_IP), ("probe", "0.0.0.0")]
)
def test_reply_is_byte_for_byte_what_scapy_builds(answers: dict[str, Any], name: str, sender: str) -> None:
    theirs = Ether(dst=CLIENT_MAC, src=HOST_MAC) / ARP(
        op="is-at", hwsrc=HOST_MAC, psrc=VIP, hwdst=CLIENT_MAC, pdst=sender
    )
    # scapy builds 42 bytes; Ethernet asks for 60.
    assert answers["replies"][name] == bytes(theirs).ljust(60, b"\0").hex()


@pytest.mark.parametrize("name", ["other address", "reply", "other destination", "tagged", "truncated"])
def test_not_answered(answers: dict[str, Any], name: str) -> None:
    assert answers["replies"][name] is None


def test_each_frame_is_counted_where_it_belongs(answers: dict[str, Any]) -> None:
    received, sent, gratuitous = answers["counted"]
    assert received == sent >= 4
    assert gratuitous >= 2
    drops = answers["drops"]
    assert drops["ethernetDestination"] == 1
    assert drops["truncated"] == 1
    assert drops["vlanTagged"] == 1
    # The client's kernel may ask for something of its own.
    assert drops["notAnnounced"] >= 1
    assert drops["notRequest"] == 1
    assert drops["malformed"] == drops["error"] == drops["closed"] == 0


def test_keeps_one_capability_and_little_memory(answers: dict[str, Any]) -> None:
    status = answers["status"]
    cap_net_raw = 1 << 13
    assert {int(status[name], 16) for name in ("CapPrm", "CapEff")} == {cap_net_raw}
    assert int(status["CapInh"], 16) == int(status["CapAmb"], 16) == 0
    assert status["NoNewPrivs"] == "1"
    # The rest of the resident memory is the interpreter's file, whose size depends on its build.
    assert int(status["RssAnon"].split()[0]) < 10 * 1024


def test_tells_its_interfaces(answers: dict[str, Any]) -> None:
    assert answers["interfaces"] == [["eth0", HOST_MAC]]


def test_kernel_of_the_client_finds_and_follows_the_address() -> None:
    facts = play("resolution")
    assert HOST_MAC in facts["asked"]
    assert HOST_MAC in facts["moved"]


def test_dies_with_the_speaker() -> None:
    assert play("parent_killed") == {"before": [True, True], "after": False}


@pytest.mark.alone
def test_falls_silent_when_the_speaker_stands_still() -> None:
    facts = play("parent_stopped")
    assert facts["count"] > 0
    # The lease runs from a renewal at most 0.25 s before the stop; the rest is the machine's.
    assert 1.0 < facts["silent_after"] < 1.8
    assert 1.0 < facts["told_after"] < 1.8
    assert facts["expired"] == 1
    assert not any(facts["after_return"]), "an expired lease is not renewed"


@pytest.mark.alone
def test_drops_what_queued_up_while_it_stood_still() -> None:
    facts = play("responder_stopped")
    assert facts["answers"] == 0
    assert facts["stalled"] > 0.25
    assert facts["drops"] >= 20
    assert facts["expired"] == 0, "its speaker renewed the lease meanwhile"


def test_follows_the_links() -> None:
    facts = play("links")
    assert facts["reply"][12:24] == "02000000000b"
    assert facts["failures"] == []


def test_an_address_follows_its_segment_when_the_interface_changes() -> None:
    assert play("changed") == {
        "renamed": "lan0",
        "renamed while down": "eth0",
        "renumbered": "eth0",
        "in a bridge": "br0",
        "out of it": "eth0",
        "failures": [],
    }


def test_lists_the_links_again_when_notices_were_lost() -> None:
    facts = play("lost_notices")
    assert facts["dropped"] > 0, "the scenario lost none"
    assert facts["failures"] == []


def test_an_interface_that_was_replaced_while_it_stood_still_is_used_again() -> None:
    assert play("replaced") == {"between": 0}


def test_what_belongs_to_an_interface_on_top_of_another_is_not_taken_for_the_lower_ones() -> None:
    assert play("stacked") == {"reply": "02:00:00:00:00:0d", "drops": 0}


def test_notices_a_default_route_that_comes_later() -> None:
    assert play("gateway") == {"before": False}


def test_only_default_routes_wake_it() -> None:
    assert play("routes") == {
        "others": False,
        "default": True,
        "others go": False,
        "default goes": True,
        "address": True,
        "error": None,
    }


def test_speaker_hears_of_the_end_of_its_responder() -> None:
    facts = play("responder_killed")
    assert facts == {
        "code": 0,
        "last": ["Exited", "the responder process was killed by signal 9"],
        "left": False,
    }


def test_ten_thousand_addresses() -> None:
    facts = play("many")
    assert facts["during"] > 0
    assert facts["seconds"] - facts["starved_s"] < 20
    assert not facts["expiries"] or facts["starved_s"] > 1
    assert all(facts["sample"])
    assert len(facts["sample"]) > 10
    assert facts["rss_kib"] < 40 * 1024


def test_says_which_capability_is_missing() -> None:
    facts = play("not_permitted")
    assert facts["code"] == 1
    assert facts["errors"].splitlines() == [
        "error: opening a raw packet socket is not permitted: the speaker needs the capability CAP_NET_RAW"
    ]
