"""BFD's process on real sockets: two speakers watch each other."""

import contextlib
import os
import signal
from pathlib import Path

import pytest

from tests.interop.network import network
from tests.lab.support.bfd_speaker import Speaker, wait_for

LEFT, RIGHT = "198.18.0.1", "198.18.0.2"


def running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


@pytest.fixture
def pair(tmp_path):
    with contextlib.ExitStack() as stack:
        hosts = stack.enter_context(network(["left", "right"]))
        speakers = [Speaker(hosts.hosts[name].enter, tmp_path, stack) for name in ("left", "right")]
        for speaker, key in zip(speakers, [(RIGHT, LEFT), (LEFT, "")], strict=True):
            speaker.want(key)
        speakers[0].wait_for(RIGHT, "up")
        speakers[1].wait_for(LEFT, "up")
        yield hosts, *speakers


def test_a_cut_is_a_failure_and_heals(pair):
    hosts, left, right = pair
    hosts.cut(["left"])
    down = left.wait_for(RIGHT, "down")
    assert down["reason"].startswith("no packet from the peer for ")
    right.wait_for(LEFT, "down")
    hosts.heal()
    left.wait_for(RIGHT, "up", since=down["at"])
    assert left.paths(RIGHT) == ["waiting", "up", "down", "up"]


def test_an_orderly_end_is_told_and_the_process_ends(pair):
    _, left, right = pair
    child = left.told[0]["pid"]
    left.want()
    right.wait_for(LEFT, "adminDown")
    wait_for(lambda: not running(child), lambda: f"process {child} runs without sessions")
    left.end()
    assert left.paths(RIGHT) == ["waiting", "up"]
    assert right.paths(LEFT) == ["waiting", "up", "adminDown"]


def test_a_killed_speaker_takes_its_process_along(pair):
    _, left, right = pair
    child = left.told[0]["pid"]
    assert running(child)
    left.process.kill()
    wait_for(lambda: not running(child), lambda: f"process {child} has outlived the speaker")
    right.wait_for(LEFT, "adminDown")


def test_without_its_process_nothing_is_known_and_it_starts_again(pair):
    _, left, _ = pair
    child = left.told[0]["pid"]
    os.kill(child, signal.SIGKILL)
    unknown = left.wait_for(RIGHT, "unknown")
    assert unknown["reason"] == "BFD's process has ended with status -9"
    again = left.wait_for(RIGHT, "up", since=unknown["at"])
    assert again["pid"] != child
    assert "down" not in left.paths(RIGHT)


def test_the_process_keeps_one_capability(pair):
    _, left, _ = pair
    lines = Path(f"/proc/{left.told[0]['pid']}/status").read_text().splitlines()
    status = dict(line.split(":\t", 1) for line in lines)
    assert {int(status[name], 16) for name in ("CapPrm", "CapEff")} == {1 << 13}, "NET_RAW"
    assert (status["Name"], status["NoNewPrivs"]) == ("vipring-bfd", "1")


def test_a_speaker_that_stands_still_loses_no_session(pair):
    _, left, right = pair
    left.say(stall=2.0)
    left.want((RIGHT, LEFT), ("198.18.0.9", ""))
    left.wait_for("198.18.0.9", "waiting")
    assert (left.paths(RIGHT), right.paths(LEFT)) == (["waiting", "up"], ["waiting", "up"])


def test_a_port_that_another_program_has_is_named(tmp_path):
    with contextlib.ExitStack() as stack:
        host = stack.enter_context(network(["left"])).hosts["left"]
        first, second = (Speaker(host.enter, tmp_path, stack) for _ in range(2))
        first.want((RIGHT, LEFT))
        first.wait_for(RIGHT, "waiting")
        second.want((RIGHT, LEFT))
        second.wait_for(RIGHT, "UDP port 3784 cannot be opened: Address already in use", field="problem")


def test_link_local_addresses_wait_until_they_are_there(tmp_path):
    with contextlib.ExitStack() as stack:
        hosts = stack.enter_context(network(["left", "right"]))
        keys = [("fe80::2%eth0", "fe80::1%eth0"), ("fe80::1%eth0", "fe80::2%eth0")]
        speakers = []
        for name, key in zip(["left", "right"], keys, strict=True):
            speakers.append(Speaker(hosts.hosts[name].enter, tmp_path, stack))
            speakers[-1].want(key)
            speakers[-1].wait_for(
                key[0], "could not be sent: Cannot assign requested address", field="problem"
            )
            hosts.hosts[name].run(
                "ip", "address", "add", key[1].replace("%eth0", "/64"), "dev", "eth0", "nodad"
            )
        for speaker, (peer, _) in zip(speakers, keys, strict=True):
            speaker.wait_for(peer, "up")
