"""Sessions that fail or break: each has one clear line, and the others go on."""

import signal

import pytest

from chaos.lab.routers.bird import Bird
from chaos.lab.routers.frr import Frr
from chaos.lab.routers.gobgp import GoBgp
from tests.interop.bgp.speaker import NODE
from tests.interop.bgp.stage import V4, V6, becomes, key_of, stage

pytestmark = [pytest.mark.interop, pytest.mark.anyio, pytest.mark.timeout(120)]

LOST = "no connection within 10 s: packets are lost, or the peer"
OTHER_PASSWORD = f"{LOST} has another password or none"
WRONG_AS = "the peer said: OPEN refused: wrong AS number"
OTHER_VERSION = "the source address 2001:2::1 is of another IP version than the peer"
UNKNOWN = "the peer closed the connection at once: it may not expect this node"
FAILURES = {
    # host: program, what the router has, what the speaker has, the error
    "right-frr": (Frr, {"password": "one"}, {"password": "one"}, None),
    "right-bird": (Bird, {"password": "one"}, {"password": "one"}, None),
    "right-gobgp": (GoBgp, {"password": "one"}, {"password": "one"}, None),
    "right-v6": (Frr, {"password": "one", "ipv6": True}, {"password": "one", "ipv6": True}, None),
    "other-frr": (Frr, {"password": "one"}, {"password": "two"}, OTHER_PASSWORD),
    "other-bird": (Bird, {"password": "one"}, {"password": "two"}, OTHER_PASSWORD),
    "other-v6": (Bird, {"password": "one", "ipv6": True}, {"password": "two", "ipv6": True}, OTHER_PASSWORD),
    "here-gobgp": (GoBgp, {}, {"password": "two"}, OTHER_PASSWORD),
    "there-frr": (Frr, {"password": "one"}, {}, f"{LOST} wants a password"),
    "as-bird": (Bird, {}, {"asn": 64501}, "the peer sent AS number 64500, and 64501 is configured"),
    "as-frr": (Frr, {}, {"asn": 64501}, "the peer sent AS number 64500, and 64501 is configured"),
    "my-as-frr": (Frr, {"my_as": 64513}, {}, WRONG_AS),
    "my-as-bird": (Bird, {"my_as": 64513}, {}, WRONG_AS),
    "my-as-gobgp": (GoBgp, {"my_as": 64513}, {}, WRONG_AS),
    "vpn-only": (Frr, {}, {}, "the peer sent none of the address families whose routes it is to get"),
    "guest-frr": (Frr, {"address": "198.18.0.77"}, {}, UNKNOWN),
    "guest-bird": (Bird, {"address": "198.18.0.77"}, {}, UNKNOWN),
    "closed": (None, {}, {}, "connection refused"),
    "absent": (None, {}, {"peer_address": "198.18.0.99"}, "no route to host"),
    "long": (None, {}, {"password": 81 * "x"}, "the password has more than 80 bytes"),
    "lacking": (None, {}, {"source_address": "198.18.0.99"}, "this node does not have the source address 198.18.0.99"),
    "mixed": (None, {}, {"source_address": "2001:2::1"}, OTHER_VERSION),
    "nearby": (None, {}, {"peer_address": "fe80::7%absent"}, "this node has no interface absent"),
    "elsewhere": (None, {}, {"peer_address": "198.19.0.1"}, "network is unreachable"),
    "silent": (None, {}, {}, "no OPEN from the peer for 30 s"),
}  # a table  # fmt: skip
FEW = ["right-bird", "right-v6", "other-bird", "there-frr", "as-bird", "my-as-frr", "closed"]
VPN_ONLY = """
configure terminal
router bgp 64500
address-family ipv4
no neighbor 198.18.0.1 activate
exit-address-family
address-family ipv6
no neighbor 198.18.0.1 activate
exit-address-family
address-family ipv4 vpn
neighbor 198.18.0.1 activate
"""


@pytest.mark.parametrize(
    "names", [pytest.param(FEW, marks=pytest.mark.essence), FAILURES], ids=["few", "all"]
)
async def test_a_session_that_never_comes_says_why_once(names, tmp_path):
    async with stage(names, tmp_path) as on:
        peers = []
        expected = {}
        for name in names:
            kind, there, here, error = FAILURES[name]
            if kind is not None:
                await on.add(name, kind, **there)
            peers.append(on.peer(name, **here))
            expected[key_of(peers[-1]["peer_address"])] = (
                ("sessionFailed", error) if error else ("sessionUp", "")
            )
        if "vpn-only" in names:
            await on.routers["vpn-only"]._type(VPN_ONLY.split("\n")[1:-1])
        if "silent" in names:
            on.listen("silent")
        on.start(*peers)
        # The slowest has its line when the others have failed many times.
        lines = {key: [line] for key, line in expected.items()}
        await becomes(lambda: {key: on.speaker.events(key) for key in expected}, lines, 60)
        errors = {key: error for key, (_, error) in expected.items()}
        await becomes(lambda: {key: peer["error"] for key, peer in on.speaker.peers.items()}, errors)
        for name in names:
            routes = set() if FAILURES[name][3] else {V4, V6}
            if name in on.routers:
                assert set(await on.paths(name)) == routes, name


SILENT = "no message from the peer for 6 s"
REMOVED = "the peer said: closed: removed from the peer's configuration"
CLOSED = "the peer closed the connection"
BROKEN = {
    # host: program, what happens to it, the errors until the session is back
    "untouched": (Bird, None, []),
    "stopped-frr": (Frr, "stop", [SILENT]),
    "stopped-bird": (Bird, "stop", [SILENT]),
    "cut": (Bird, "cut", [SILENT]),
    "cleared-frr": (Frr, "clear", ["the peer said: closed: reset by its administrator"]),
    "cleared-bird": (Bird, "clear", ["the peer said: closed: reset by its administrator"]),
    "ended-frr": (Frr, "end", [CLOSED, "connection refused"]),
    "ended-bird": (Bird, "end", ["the peer said: closed: shut down by its administrator", "connection refused"]),
    "ended-gobgp": (GoBgp, "end", [REMOVED, "connection refused"]),
    "killed-frr": (Frr, "kill", [CLOSED, "connection refused"]),
}  # a table  # fmt: skip


def send_signal(router, number):
    for daemon in router._daemons.values():
        daemon.send_signal(number)


async def test_a_session_that_breaks_says_why_and_comes_back(tmp_path):
    async with stage(BROKEN, tmp_path) as on:
        for name, (kind, _, _) in BROKEN.items():
            await on.add(name, kind, short_error_wait=True)
        on.start(*(on.peer(name, hold_time="3s") for name in BROKEN))
        await on.up(*map(on.key, BROKEN))
        by_event = {
            event: [name for name in BROKEN if BROKEN[name][1] == event] for _, event, _ in BROKEN.values()
        }
        on.network.cut(by_event["cut"])
        for name in by_event["stop"]:
            send_signal(on.routers[name], signal.SIGSTOP)
        for name in by_event["clear"]:
            await on.routers[name].clear(on.address(NODE))
        for name in by_event["end"]:
            await on.routers[name].stop()
        for name in by_event["kill"]:
            await on.routers[name].kill()

        def errors():
            return {name: [error for _, error in on.speaker.events(on.key(name)) if error] for name in BROKEN}

        await becomes(errors, {name: expected for name, (_, _, expected) in BROKEN.items()})
        on.network.heal()
        for name in by_event["stop"]:
            send_signal(on.routers[name], signal.SIGCONT)
        for name in by_event["end"] + by_event["kill"]:
            # FRR is configured line by line, and would reset a session that began between two lines.
            on.network.cut([name])
            await on.routers[name].start()
            on.network.heal()
        await on.up(*map(on.key, BROKEN))
        for name in BROKEN:
            await becomes(lambda name=name: on.prefixes(name), {V4, V6})
        assert errors() == {name: expected for name, (_, _, expected) in BROKEN.items()}
        assert on.speaker.events(on.key("untouched")) == [("sessionUp", "")]
