"""A speaker that restarts: routers go on forwarding, and learn what has changed meanwhile (RFC 4724)."""

import signal
import time

import pytest

from speaker.bgp.peer import RESTART_S
from tests.interop.bgp.speaker import NODE
from tests.interop.bgp.stage import KINDS, V4, V6, WEB, becomes, config, stage

pytestmark = [pytest.mark.interop, pytest.mark.anyio]
NAMES = ["frr", "bird"]
"""GoBGP has no routes in the kernel."""
GONE = ("gone", "198.19.200.9")
ALL = {V4, V6, "198.19.200.9/32"}


@pytest.mark.parametrize(
    ("end", "ipv6", "expected"),
    [
        pytest.param("SIGTERM", False, "198.18.0.1", marks=pytest.mark.essence),
        ("SIGTERM", True, "2001:2::/64"),
        ("SIGKILL", False, "198.18.0.0/24"),
        ("SIGKILL", True, "2001:2::1"),
        ("power", False, "198.18.0.0/24"),
        ("power", True, "2001:2::1"),
    ],
)
async def test_routers_forward_until_the_next_speaker_has_told_all(end, ipv6, expected, tmp_path):
    """BIRD expects an address, or a whole range.

    FRR lists the node, because test_current.py shows its limit with a range.

    Where the node loses its power, they take the old session for a living one until the next speaker calls.
    """
    async with stage(NAMES, tmp_path) as on:
        await on.add("frr", ipv6=ipv6)
        await on.add("bird", address=expected)
        peers = [on.peer(name, ipv6=ipv6) for name in NAMES]
        on.start(*peers, services=(WEB, GONE))
        for name in NAMES:
            await becomes(lambda name=name: on.in_kernel(name), ALL)
        withdrawn = {name: await on.watch(name) for name in NAMES}
        if end == "power":
            on.network.cut([NODE])
            on.network.hosts[NODE].run("ss", "--kill", "dport", "=", "179")
            on.speaker.end(signal.SIGKILL)
        else:
            on.speaker.end(signal.Signals[end])
        for name in NAMES:
            await becomes(lambda name=name: on.stale(name), set() if end == "power" else ALL)
            session = (await on.routers[name].sessions())[on.address(NODE, ipv6=ipv6)]
            assert session.established == (end == "power")
        if end == "power":
            # From now on, the node resets the old session if the router sends anything.
            on.network.heal()
        on.start(*peers)
        for name in NAMES:
            await becomes(lambda name=name: on.in_kernel(name), {V4, V6})
            await becomes(lambda name=name: on.stale(name), set())
            await becomes(withdrawn[name], ["198.19.200.9"])


async def test_routers_forward_while_a_session_gets_other_settings(tmp_path):
    async with stage(NAMES, tmp_path) as on:
        await on.start_forwarding(NAMES)
        lost = {name: await on.watch(name) for name in NAMES}
        on.speaker.say(config(*(on.peer(name, hold_time="30s") for name in NAMES)))
        for name in NAMES:
            await becomes(lambda name=name: on.speaker.events(on.key(name)), [("sessionUp", "")] * 2)
            await becomes(lambda name=name: on.stale(name), set())
            assert (await on.routers[name].sessions())[on.address(NODE)].hold_time_s == 30
            assert (await on.in_kernel(name), lost[name]()) == ({V4, V6}, [])


async def test_a_router_that_the_configuration_names_no_more_forgets_at_once(tmp_path):
    async with stage(KINDS, tmp_path) as on:
        for name in KINDS:
            await on.add(name)
        on.start(*map(on.peer, KINDS))
        for name in KINDS:
            await becomes(lambda name=name: on.prefixes(name), {V4, V6})
        on.speaker.say(config())
        for name in KINDS:
            await becomes(lambda name=name: on.prefixes(name), set(), RESTART_S / 4)


async def test_routers_forget_a_node_that_shuts_down_at_once(tmp_path):
    async with stage(NAMES, tmp_path) as on:
        await on.start_forwarding(NAMES)
        on.speaker.shut_down()
        for name in NAMES:
            await becomes(lambda name=name: on.in_kernel(name), set(), RESTART_S / 4)


async def test_routers_forget_a_speaker_that_stays_away(tmp_path):
    async with stage(NAMES, tmp_path) as on:
        await on.start_forwarding(NAMES)
        # The routers' timers start when the connection closes, which is before `end` returns.
        ended = time.monotonic()
        on.speaker.end()
        for name in NAMES:
            await becomes(lambda name=name: on.in_kernel(name), set(), RESTART_S + 10)
            assert time.monotonic() - ended > RESTART_S - 1
