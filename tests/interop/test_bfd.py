"""Sessions with FRR's bfdd and with BIRD: they come up, and both sides notice the end of the other."""

import contextlib
import subprocess
import sys
import time

import pytest

from tests.interop.bfd_routers import Bfdd, Bird
from tests.interop.network import network
from tests.lab.support.bfd_speaker import Speaker, wait_for

pytestmark = pytest.mark.interop

OURS, THEIRS = "198.18.0.1", "198.18.0.2"
OURS6, THEIRS6 = "2001:2::1", "2001:2::2"
KEYS = [(THEIRS, OURS), (THEIRS6, OURS6)]
BEHIND = "198.19.0.3"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def hosts(stack):
    """A speaker and a router on one link, with addresses of both families."""
    hosts = stack.enter_context(network(["speaker", "router"]))
    for name, address in (("speaker", OURS6), ("router", THEIRS6)):
        hosts.hosts[name].run("ip", "address", "add", f"{address}/64", "dev", "eth0", "nodad")
    return hosts


@pytest.fixture
def speaker(hosts, stack, tmp_path):
    return Speaker(hosts.hosts["speaker"].enter, tmp_path, stack)


@pytest.fixture
def bfdd(hosts, stack):
    return Bfdd(
        hosts.hosts["router"], stack, f"peer {OURS}", "exit", f"peer {OURS6} local-address {THEIRS6}", "exit"
    )


def shown(bfdd, peer, **wanted):
    """Wait until bfdd shows these values."""
    wanted = {name.replace("_", "-"): value for name, value in wanted.items()}
    wait_for(
        lambda: wanted.items() <= bfdd.peers()[peer].items(), lambda: f"not {wanted}: {bfdd.peers()[peer]}"
    )


def all_up(speaker, *, since=0.0):
    return [speaker.wait_for(peer, "up", since=since) for peer, _ in KEYS]


def test_bfdd_is_up_until_the_link_is_cut_and_again_after(hosts, speaker, bfdd):
    speaker.want(*KEYS)
    all_up(speaker)
    for peer in (OURS, OURS6):
        shown(bfdd, peer, status="up", remote_transmit_interval=300, remote_receive_interval=300)
    cut = time.monotonic()
    hosts.cut(["speaker"])
    lost = [speaker.wait_for(peer, "down") for peer, _ in KEYS]
    print("noticed after", [round(one["at"] - cut, 3) for one in lost])
    shown(bfdd, OURS, status="down")
    hosts.heal()
    all_up(speaker, since=max(one["at"] for one in lost))


def test_a_killed_bfdd_is_missed(speaker, bfdd):
    speaker.want(*KEYS)
    all_up(speaker)
    killed = time.monotonic()
    bfdd.processes["bfdd"].kill()
    lost = [speaker.wait_for(peer, "down") for peer, _ in KEYS]
    print("noticed after", [round(one["at"] - killed, 3) for one in lost])
    assert all(one["reason"].startswith("no packet from the peer") for one in lost)


def test_bfdd_and_the_speaker_tell_each_other_of_an_orderly_end(speaker, bfdd):
    speaker.want(*KEYS)
    all_up(speaker)
    bfdd.command("configure terminal", "bfd", f"peer {OURS}", "shutdown")
    ended = speaker.wait_for(THEIRS, "adminDown")
    bfdd.command("configure terminal", "bfd", f"peer {OURS}", "no shutdown")
    speaker.wait_for(THEIRS, "up", since=ended["at"])
    assert "down" not in speaker.paths(THEIRS)
    shown(bfdd, OURS, status="up")
    speaker.want()
    for peer in (OURS, OURS6):
        shown(bfdd, peer, status="down", remote_diagnostic="administratively down")


def test_bfdd_follows_other_intervals_without_losing_the_session(speaker, bfdd):
    speaker.want(*KEYS)
    all_up(speaker)
    shown(bfdd, OURS, status="up")
    speaker.want(*KEYS, transmit_interval_ms=100, receive_interval_ms=150, detect_multiplier=5)
    shown(bfdd, OURS, remote_transmit_interval=100, remote_receive_interval=150, remote_detect_multiplier=5)
    speaker.want(*KEYS, transmit_interval_ms=1000, passive_mode=True)
    shown(bfdd, OURS, remote_transmit_interval=1000, remote_receive_interval=300, status="up")
    assert speaker.paths(THEIRS) == ["waiting", "up"]


@pytest.mark.alone
def test_a_busy_node_loses_no_session(speaker, bfdd):
    speaker.want(*KEYS)
    all_up(speaker)
    with contextlib.ExitStack() as busy:
        for _ in range(2):
            process = subprocess.Popen([sys.executable, "-c", "while True: pass"])
            busy.callback(process.wait)
            busy.callback(process.kill)
        speaker.say(burn=5)
        speaker.say(stall=5)
        speaker.want(*KEYS, ("198.18.0.9", ""))
        speaker.wait_for("198.18.0.9", "waiting")
    for ours, theirs in ((OURS, THEIRS), (OURS6, THEIRS6)):
        assert speaker.paths(theirs) == ["waiting", "up"]
        assert bfdd.peers()[ours]["status"] == "up"


def test_bfdd_behind_a_router(stack, tmp_path):
    hosts = stack.enter_context(network(["speaker", "between", "router"]))
    between = hosts.addresses["between"]
    near, hop, far = (hosts.hosts[name] for name in ("speaker", "between", "router"))
    hop.run(
        "sh",
        "-c",
        "echo 1 >/proc/sys/net/ipv4/ip_forward; echo 0 >/proc/sys/net/ipv4/conf/eth0/send_redirects",
    )
    hop.run("sh", "-c", "echo 0 >/proc/sys/net/ipv4/conf/all/send_redirects")
    far.run("ip", "address", "add", f"{BEHIND}/32", "dev", "lo")
    far.run("ip", "route", "add", f"{OURS}/32", "via", between)
    near.run("ip", "route", "add", f"{BEHIND}/32", "via", between)
    hop.run("ip", "route", "add", f"{BEHIND}/32", "via", hosts.addresses["router"])
    bfdd = Bfdd(far, stack, f"peer {OURS} multihop local-address {BEHIND}", "exit")
    speaker = Speaker(near.enter, tmp_path, stack)
    speaker.want((BEHIND, OURS), multihop=True, minimum_ttl=255)
    speaker.wait_for(BEHIND, "TTL 254, and 255 is the least", field="problem")
    speaker.want((BEHIND, OURS), multihop=True)
    speaker.wait_for(BEHIND, "up")
    shown(bfdd, OURS, status="up", multihop=True)
    hosts.cut(["router"])
    speaker.wait_for(BEHIND, "down")


def test_bird(hosts, speaker, stack):
    neighbours = f"neighbor {OURS} local {THEIRS};", f'neighbor {OURS6} dev "eth0" local {THEIRS6};'
    bird = Bird(hosts.hosts["router"], stack, *neighbours)
    speaker.want(*KEYS)
    all_up(speaker)
    wait_for(lambda: bird.sessions() == {OURS: "Up", OURS6: "Up"}, bird.sessions)
    speaker.want(KEYS[0])
    wait_for(lambda: bird.sessions() == {OURS: "Up", OURS6: "Down"}, bird.sessions)
    bird.process.kill()
    speaker.wait_for(THEIRS, "down")
