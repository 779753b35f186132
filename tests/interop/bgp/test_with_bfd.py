"""BGP with BFD behind routers with their default timers: restarts, dead nodes, and changes while it runs.

`VIPRING_RESTARTS=30` sets how often the first test restarts its speaker.
"""

import os
import signal
import time
from pathlib import Path

import pytest

from chaos.lab.routers import bird
from chaos.lab.routers.config import DEFAULT_BFD, Bfd, BgpNeighbour
from speaker.bgp.peer import RESTART_S
from tests.interop.bgp.speaker import NODE
from tests.interop.bgp.stage import MY_AS, POOL, V4, V6, becomes, config, stage

pytestmark = [pytest.mark.interop, pytest.mark.anyio]
RESTARTS = int(os.environ.get("VIPRING_RESTARTS", "2"))
NODES = "198.18.0.0/24"
LOSE_FIRST_FIN = """table ip loss {
  set seen { type inet_service; flags dynamic; }
  chain input {
    type filter hook input priority 0;
    tcp dport 179 tcp flags & fin == fin tcp sport != @seen add @seen { tcp sport } drop
  }
}"""
"""Then BFD's packets overtake the end of each connection, unless the speaker waits."""


def profile(**keys):
    """The rest of the ConfigMap, with the profile `usual`."""
    entries = "".join(f", {key.replace('_', '-')}: {value}" for key, value in keys.items())
    return f"{POOL}bfd-profiles: [{{name: usual{entries}}}]\n"


def start(on, *names, **peer):
    return on.start(*(on.peer(name, bfd_profile="usual", **peer) for name in names), pool=profile())


async def watched(on, name, *addresses):
    """Wait until both sides have BGP and BFD up. That is well before the end of BIRD's error wait of 60 s."""
    addresses = addresses or (on.address(NODE),)

    async def at_the_router():
        sessions = await on.routers[name].sessions()
        return {address for address, one in sessions.items() if one.established and one.bfd == "up"}

    def at_the_speaker():
        return {(one["state"], one["bfd"]) for one in on.speaker.peers.values()}

    await becomes(at_the_speaker, {("established", "up")})
    await becomes(at_the_router, set(addresses))


async def start_behind_bird(on, *, loss=True, **neighbour):
    await on.add("bird", **{"address": NODES, "bfd": DEFAULT_BFD, **neighbour})
    if loss:
        on.network.hosts["bird"].run("nft", "-f", "-", text=LOSE_FIRST_FIN)
    start(on, "bird")
    await watched(on, "bird")


def logged(on, event):
    return [line for line in on.speaker.log if line.get("event") == event]


def ups(on):
    return [line["state"] for line in logged(on, "bfdChanged")].count("up")


def error(on, name):
    return on.speaker.peers.get(on.key(name), {}).get("error", "")


def bfd_process(on):
    pid = on.speaker.process.pid
    (child,) = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    return int(child)


@pytest.mark.parametrize(
    ("end", "loss"),
    [pytest.param("SIGTERM", True, marks=pytest.mark.essence), ("SIGTERM", False), ("SIGKILL", True)],
)
@pytest.mark.timeout(60 + 10 * RESTARTS)
async def test_bird_takes_a_restarted_speaker_back(end, loss, tmp_path):
    async with stage(["bird"], tmp_path) as on:
        await start_behind_bird(on, loss=loss)
        took = []
        for _ in range(RESTARTS):
            ended = time.monotonic()
            on.speaker.end(signal.Signals[end])
            start(on, "bird")
            await watched(on, "bird")
            await becomes(lambda: on.in_kernel("bird"), {V4, V6})
            took.append(round(time.monotonic() - ended, 1))
        print(f"{RESTARTS} restarts, seconds until BGP and BFD were up again: {sorted(took)}")


async def test_bird_takes_a_speaker_back_that_has_withdrawn_its_routes(tmp_path):
    async with stage(["bird"], tmp_path) as on:
        await start_behind_bird(on)
        on.speaker.shut_down()
        await becomes(lambda: on.in_kernel("bird"), set())
        start(on, "bird")
        await watched(on, "bird")
        await becomes(lambda: on.in_kernel("bird"), {V4, V6})


async def test_bird_takes_a_killed_container_back_before_it_has_missed_it(tmp_path):
    """BIRD's BFD session outlasts the restart. It would expire under the new BGP session."""
    async with stage(["bird"], tmp_path) as on:
        await on.add("bird", address=NODES, bfd=DEFAULT_BFD)
        peer = on.peer("bird", bfd_profile="usual")
        slow = profile(detect_multiplier=100)
        on.start(peer, pool=slow)
        await watched(on, "bird")
        await becomes(lambda: on.in_kernel("bird"), {V4, V6})
        lost = await on.watch("bird")
        child = bfd_process(on)
        on.speaker.process.send_signal(signal.SIGSTOP)
        os.kill(child, signal.SIGKILL)
        on.speaker.end(signal.SIGKILL)
        on.start(peer, pool=slow)
        await watched(on, "bird")
        assert lost() == []


@pytest.mark.essence
async def test_changes_and_a_new_bfd_process_do_not_lock_the_node_out(tmp_path):
    async with stage(["bird"], tmp_path) as on:
        await start_behind_bird(on)
        peer = on.peer("bird", bfd_profile="usual")
        key = on.key("bird")
        on.speaker.say(
            config(peer, pool=profile(transmit_interval=400, detect_multiplier=7, passive_mode="true"))
        )

        async def detection_time():
            return (await on.routers["bird"].command("show bfd sessions")).split()[-1]

        await becomes(detection_time, "2.800")
        os.kill(bfd_process(on), signal.SIGKILL)
        await becomes(lambda: len(logged(on, "bfdEnded")), 1)
        await becomes(lambda: ups(on), 2)
        await watched(on, "bird")
        assert on.speaker.events(key) == [("sessionUp", "")]

        on.speaker.say(config())
        await becomes(lambda: on.speaker.peers, {})
        on.speaker.say(config(peer, pool=profile()))
        await watched(on, "bird")

        on.speaker.say(config(on.peer("bird")))

        async def without_bfd():
            session = (await on.routers["bird"].sessions()).get(on.address(NODE))
            return session and (session.state, session.bfd)

        await becomes(without_bfd, ("established", "down"))


@pytest.mark.parametrize("short", [False, True])
async def test_after_a_real_failure_bird_needs_a_setting_and_the_status_names_it(short, tmp_path):
    async with stage(["bird"], tmp_path) as on:
        await start_behind_bird(on, loss=False, short_error_wait=short)
        on.network.cut([NODE])
        await becomes(lambda: on.in_kernel("bird"), set())
        await becomes(lambda: len(logged(on, "bfdDown")), 1)
        on.network.heal()
        if short:
            await watched(on, "bird")
        else:
            await becomes(lambda: "error wait time" in error(on, "bird"), True)


@pytest.mark.essence
async def test_a_router_that_reads_the_c_bit_keeps_a_restarting_speaker_and_drops_a_dead_node(tmp_path):
    async with stage(["frr"], tmp_path) as on:
        frr = await on.add("frr", bfd=DEFAULT_BFD)
        name = on.address(NODE)
        await frr._type(
            ["configure terminal", "router bgp", f"neighbor {name} bfd check-control-plane-failure"]
        )
        start(on, "frr")
        await watched(on, "frr")
        await becomes(lambda: on.in_kernel("frr"), {V4, V6})
        lost = await on.watch("frr")
        on.speaker.end()
        start(on, "frr")
        await watched(on, "frr")
        await becomes(lambda: on.stale("frr"), set())
        assert (lost(), logged(on, "bfdDown")) == ([], [])
        cut = time.monotonic()
        on.network.cut([NODE])
        await becomes(lambda: on.in_kernel("frr"), set(), RESTART_S / 2)
        print(f"the routes were gone after {time.monotonic() - cut:.2f} s")


async def test_bfd_comes_up_with_an_internal_bird_that_uses_multihop(tmp_path, monkeypatch):
    """BIRD's default under iBGP. It sends to port 4784 with the kernel's TTL of 64."""
    render = bird.render
    monkeypatch.setattr(bird, "render", lambda config: render(config).replace("direct;", ""))
    async with stage(["bird"], tmp_path) as on:
        await on.add("bird", asn=MY_AS, bfd=DEFAULT_BFD, local_address=on.address("bird"))
        for _ in range(2):
            start(on, "bird", asn=MY_AS)
            await watched(on, "bird")
            assert "4784" in logged(on, "bfdChanged")[-1]["reason"]
            on.speaker.end()


@pytest.mark.parametrize("name", ["frr", "bird"])
async def test_bfd_comes_up_with_an_adjacent_router_in_spite_of_multihop(name, tmp_path):
    async with stage([name], tmp_path) as on:
        await on.add(name, bfd=DEFAULT_BFD)
        start(on, name, ebgp_multihop="true")
        await watched(on, name)


async def test_a_router_with_echo_on_sends_no_echo_packets(tmp_path):
    async with stage(["frr"], tmp_path) as on:
        frr = await on.add("frr", bfd=Bfd(300, 3))
        await frr._type(["configure terminal", "bfd", "profile 300x3", "echo-mode"])
        on.start(on.peer("frr", bfd_profile="usual"), pool=profile(echo_mode="true"))
        await watched(on, "frr")

        async def counted():
            text = await frr.command("show bfd peers counters")
            return int(text.partition("Control packet input: ")[2].split()[0]) > 10

        await becomes(counted, True)
        assert "Echo transmission interval: 50ms" in await frr.command("show bfd peers")
        assert "Echo packet output: 0 " in await frr.command("show bfd peers counters")
        assert logged(on, "bfdDown") == []


async def test_status_and_log_say_why_bfd_waits(tmp_path):
    async with stage(["bird"], tmp_path) as on:
        await on.add("bird")
        start(on, "bird")
        await becomes(lambda: error(on, "bird").startswith("BFD: no packet from the peer"), True)
        (line,) = logged(on, "bfdProblem")
        assert "enable BFD for this node at the router" in line["error"]


async def test_bfd_stays_with_a_deprecated_address_of_bgp_and_leaves_one_that_is_gone(tmp_path):
    async with stage(["bird"], tmp_path) as on:
        await on.add("bird", address="2001:2::/64", bfd=DEFAULT_BFD)
        start(on, "bird", ipv6=True)
        old = on.address(NODE, ipv6=True)
        new = "2001:2::77"
        node = on.network.hosts[NODE]
        await watched(on, "bird", old)
        node.run("ip", "address", "add", f"{new}/64", "dev", "eth0", "nodad")
        node.run("ip", "address", "change", f"{old}/64", "dev", "eth0", "nodad", "preferred_lft", "0")
        # A new process has new sockets, for which the kernel would choose the new address.
        os.kill(bfd_process(on), signal.SIGKILL)
        await becomes(lambda: ups(on), 2)
        assert logged(on, "bfdDown") == []
        node.run("ip", "address", "delete", f"{old}/64", "dev", "eth0")
        await becomes(lambda: {one["local"] for one in on.speaker.peers.values()}, {new})
        await watched(on, "bird", new)


async def test_two_source_addresses_are_two_sessions(tmp_path):
    async with stage(["bird"], tmp_path) as on:
        await on.add("bird", address=NODES, bfd=DEFAULT_BFD)
        sources = on.address(NODE), "198.18.0.77"
        on.network.hosts[NODE].run("ip", "address", "add", f"{sources[1]}/24", "dev", "eth0")
        peers = (on.peer("bird", bfd_profile="usual", source_address=source) for source in sources)
        on.start(*peers, pool=profile())
        await watched(on, "bird", *sources)


async def test_a_link_local_peer(tmp_path):
    async with stage(["bird"], tmp_path) as on:
        node = on.network.hosts[NODE]
        node.run("ip", "-6", "address", "flush", "dev", "eth0", "scope", "link")
        node.run("ip", "address", "add", "fe80::1/64", "dev", "eth0", "nodad")
        neighbour = BgpNeighbour(
            address="fe80::1", asn=MY_AS, interface="eth0", local_address="fe80::2", bfd=DEFAULT_BFD
        )
        await on.add("bird", router={"neighbours": (neighbour,)})
        on.start(on.peer("bird", bfd_profile="usual") | {"peer_address": "fe80::2%eth0"}, pool=profile())
        await watched(on, "bird", "fe80::1")
