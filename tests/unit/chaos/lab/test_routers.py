"""What routers are told, and what is read from their answers (as FRR 8.4.4, BIRD 2.0.12 and GoBGP 3.10 give them)."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from chaos.lab.errors import LabError
from chaos.lab.routers import bird, frr, gobgp
from chaos.lab.routers.config import DEFAULT_BFD, Bfd, BgpNeighbour, RouterConfig
from chaos.lab.routers.seen import SeenPath, Session, kernel_routes

pytestmark = pytest.mark.slow(seconds=1)

N1 = BgpNeighbour(address="198.18.0.11", asn=64512, password="secret", hold_time_s=9, bfd=Bfd())
N2 = BgpNeighbour(address="198.18.0.12", asn=64512)
NODES = BgpNeighbour(address="198.18.0.0/16", asn=64512)
CONFIG = RouterConfig(
    asn=64500, router_id="198.18.0.4", neighbours=(N1, N2), networks=("198.19.1.0/24", "2001:2:0:1::/64")
)

PATH = SeenPath(
    next_hop="198.18.0.11",
    peer="198.18.0.11",
    as_path=(64512,),
    local_pref=0,
    communities=frozenset({"65535:0", "64512:7"}),
    large_communities=frozenset({"64512:1:2"}),
)


def test_a_missing_program_is_named_with_its_package(tmp_path: Path) -> None:
    router = bird.Bird(CONFIG, enter=(), directory=tmp_path)
    with pytest.raises(LabError, match="birdwatch is not installed: apt-get install bird2"):
        router._program("birdwatch")


def test_by_default_no_router_has_a_timer_or_a_choice_of_paths_of_its_own() -> None:
    config = replace(CONFIG, neighbours=(replace(NODES, bfd=DEFAULT_BFD),))
    # The scan of the kernel's table is no timer of BGP or BFD.
    for text in (bird.render(config).replace("scan time", ""), "\n".join(frr.commands(None, config))):
        assert "bfd" in text
        for word in ("time", "interval", "multiplier", "direct", "extended", "maximum", "relax", "restart"):
            assert word not in text
    (neighbour,) = json.loads(gobgp.render(replace(CONFIG, neighbours=(N2,))))["neighbors"]
    assert neighbour["timers"] == {"config": {}}


# -- FRR --------------------------------------------------------------------------------------------------


def test_frr_gets_each_network_in_its_family() -> None:
    lines = frr.commands(None, CONFIG)
    ipv6 = lines.index("address-family ipv6 unicast")
    assert "network 198.19.1.0/24" in lines[:ipv6]
    assert "network 2001:2:0:1::/64" in lines[ipv6:]
    assert lines.count("neighbor 198.18.0.12 activate") == 2


def test_frr_keeps_neighbours_that_did_not_change() -> None:
    after = replace(CONFIG, neighbours=(replace(N1, password="other"), NODES), networks=())
    lines = frr.commands(CONFIG, after)
    touched = [line for line in lines if "neighbor" in line or "listen" in line]
    assert "no neighbor 198.18.0.11" in touched, "it changed"
    assert "neighbor 198.18.0.11 password other" in touched
    assert "no neighbor 198.18.0.12" in touched, "it is gone"
    assert "bgp listen range 198.18.0.0/16 peer-group from-198.18.0.0/16" in touched
    assert "no network 198.19.1.0/24" in lines
    assert "no network 2001:2:0:1::/64" in lines
    assert not [line for line in frr.commands(CONFIG, CONFIG) if "neighbor" in line]


def test_frr_starts_anew_for_another_as() -> None:
    lines = frr.commands(CONFIG, replace(CONFIG, asn=64501))
    assert lines.index("no router bgp 64500") < lines.index("router bgp 64501")
    assert "neighbor 198.18.0.12 remote-as 64512" in lines


def test_frr_table() -> None:
    service = {
        "aspath": {"string": "64512", "segments": [{"type": "as-sequence", "list": [64512]}], "length": 1},
        "locPrf": 0,
        "community": {"string": "64512:7 graceful-shutdown", "list": ["64512:7", "gracefulShutdown"]},
        "largeCommunity": {"string": "64512:1:2", "list": ["64512:1:2"]},
        "nexthops": [{"ip": "198.18.0.11", "hostname": "n1", "afi": "ipv4", "metric": 0, "used": True}],
        "peer": {"peerId": "198.18.0.11", "routerId": "198.18.0.11", "type": "external"},
    }
    stale = {
        "stale": True,
        "nexthops": [
            {"ip": "fe80::1", "afi": "ipv6", "scope": "link-local", "used": True},
            {"ip": "2001:2::3", "afi": "ipv6", "scope": "global"},
        ],
        "peer": {"peerId": "2001:2::3"},
    }
    own = {
        "aspath": {"string": "Local", "segments": [], "length": 0},
        "local": True,
        "nexthops": [{"ip": "0.0.0.0"}],
        "peer": {"peerId": "0.0.0.0", "routerId": "198.18.0.4"},
    }
    prefix = {"prefix": "198.19.200.1/32", "version": 1, "advertisedTo": {"198.18.0.12": {}}}
    text = json.dumps({"vrfId": 0, "routes": {"a": [prefix, service, stale], "b": [prefix, own]}})
    assert frr.table(text) == {
        "a": (PATH, SeenPath(next_hop="2001:2::3", peer="2001:2::3", stale=True)),
        "b": (SeenPath(next_hop=""),),
    }


def test_frr_neighbours() -> None:
    up = {
        "remoteAs": 64512,
        "bgpState": "Established",
        "bgpTimerHoldTimeMsecs": 9000,
        "peerBfdInfo": {"status": "Up"},
    }
    down = {"remoteAs": 64512, "bgpState": "Active", "bgpTimerHoldTimeMsecs": 180000}
    assert frr.neighbours(json.dumps({"198.18.0.11": up, "198.18.0.12": down})) == {
        "198.18.0.11": Session("established", 64512, 9, "up"),
        "198.18.0.12": Session("active", 64512),
    }


# -- BIRD -------------------------------------------------------------------------------------------------

BIRD_PROTOCOLS = """BIRD 2.0.12 ready.
Name       Proto      Table      State  Since         Info
own4       Static     master4    up     04:36:08.014  
  Channel ipv4
    State:          UP

peer_198_18_0_0_16 BGP        ---        start  04:36:08.014  Passive
  BGP state:          Passive
    Neighbor range:   198.18.0.0/16
    Neighbor AS:      64512

peer_198_18_0_0_16_1 BGP        ---        up     04:36:08.847  Established   
  BGP state:          Established
    Neighbor address: 198.18.0.11
    Neighbor AS:      64512
    Local AS:         64500
    Hold timer:       7.267/9
  Channel ipv4
    State:          UP

peer_198_18_0_12 BGP        ---        start  04:39:38.486  Active        Socket: Connection closed
  BGP state:          Active
    Neighbor address: 198.18.0.12
    Neighbor AS:      64512
    Neighbor graceful restart active
"""  # noqa: W291 - as BIRD prints it
BIRD_ROUTES = """BIRD 2.0.12 ready.
Table master4:
198.19.1.0/24        unreachable [own4 04:36:08.014] * (200)
\tType: static univ
198.19.200.1/32      unicast [peer_198_18_0_0_16_1 04:36:09.948 from 198.18.0.1] * (100) [AS64512?]
\tvia 198.18.0.11 on eth0
\tType: BGP univ
\tBGP.as_path: 64512
\tBGP.next_hop: 198.18.0.11
\tBGP.local_pref: 0
\tBGP.community: (64512,7) (65535,0)
\tBGP.large_community: (64512, 1, 2)
                     unicast [peer_198_18_0_12 04:36:09.948] (100) [AS64512?]
\tvia 198.18.0.12 on eth0
\tBGP.as_path: 64512
\tBGP.next_hop: 2001:2::12 fe80::12
\tBGP.local_pref: 100
"""
BIRD_BFD = """BIRD 2.0.12 ready.
bfd1:
IP address                Interface  State      Since         Interval  Timeout
198.18.0.11               eth0       Up         04:36:10.406    0.300    0.900
"""


def test_bird_configuration() -> None:
    text = bird.render(replace(CONFIG, neighbours=(N1, replace(NODES, asn=64500))))
    assert "neighbor 198.18.0.11 port 179 as 64512;" in text
    assert "bfd { interval 300 ms; multiplier 3; };" in text
    assert "ipv4 { import filter received; export all; };" in text
    assert 'neighbor range 198.18.0.0/16 as 64500;\n  dynamic name "peer_198_18_0_0_16_";' in text
    assert "ipv4 { import all; export all; };" in text, "who is of our AS has lowered the preference itself"


def test_bird_table() -> None:
    found = bird.table(BIRD_ROUTES, bird.protocols(BIRD_PROTOCOLS))
    second = SeenPath(next_hop="2001:2::12", peer="198.18.0.12", as_path=(64512,), local_pref=100, stale=True)
    assert found == {"198.19.1.0/24": (SeenPath(next_hop=""),), "198.19.200.1/32": (PATH, second)}


def test_bird_sessions() -> None:
    bfd = bird.bfd_states(BIRD_BFD)
    found = [bird.session(details, bfd) for details in bird.protocols(BIRD_PROTOCOLS).values()]
    assert found == [Session("established", 64512, 9, "up"), Session("active", 64512)]


# -- GoBGP ------------------------------------------------------------------------------------------------


def test_gobgp_refuses_what_it_cannot_do() -> None:
    for neighbour, words in ((N1, "no BFD"), (replace(NODES, password="secret"), "no password for a range")):
        with pytest.raises(LabError, match=words):
            gobgp.render(replace(CONFIG, neighbours=(neighbour,)))


def test_gobgp_configuration() -> None:
    told = json.loads(gobgp.render(replace(CONFIG, neighbours=(N2, NODES))))
    assert [peer["config"]["neighbor-address"] for peer in told["neighbors"]] == ["198.18.0.12"]
    assert told["dynamic-neighbors"] == [
        {"config": {"prefix": "198.18.0.0/16", "peer-group": "198.18.0.0/16"}}
    ]


def test_gobgp_table() -> None:
    attributes = [
        {"type": 1, "value": 2},
        {"type": 2, "as_paths": [{"segment_type": 2, "num": 1, "asns": [64512]}]},
        {"type": 3, "nexthop": "198.18.0.11"},
        {"type": 5, "value": 0},
        {"type": 8, "communities": [4294901760, 4227858439]},
        {"type": 32, "value": [{"ASN": 64512, "LocalData1": 1, "LocalData2": 2}]},
    ]
    learnt = {"attrs": attributes, "stale": False, "neighbor-ip": "198.18.0.11"}
    own = {
        "attrs": [{"type": 14, "nexthop": "2001:2::2", "afi": 2, "safi": 1, "value": [{"prefix": "b"}]}],
        "stale": False,
    }
    assert gobgp.table(json.dumps({"a": [learnt], "b": [own]})) == {
        "a": (PATH,),
        "b": (SeenPath(next_hop=""),),
    }


def test_gobgp_neighbours() -> None:
    up = {
        "state": {"neighbor_address": "198.18.0.11", "peer_asn": 64512, "session_state": 6},
        "timers": {"config": {"hold_time": 90}, "state": {"negotiated_hold_time": 9}},
    }
    down = {"state": {"neighbor_address": "198.18.0.12", "peer_asn": 64512, "session_state": 3}}
    assert gobgp.neighbours(json.dumps([up, down])) == {
        "198.18.0.11": Session("established", 64512, 9),
        "198.18.0.12": Session("active", 64512),
    }


# -- the kernel -------------------------------------------------------------------------------------------


def test_kernel_routes() -> None:
    ipv4 = [
        {"dst": "default", "gateway": "198.18.0.1", "dev": "eth0"},
        {"dst": "198.18.0.0/16", "dev": "eth0", "protocol": "kernel"},
        {
            "dst": "198.19.200.1",
            "nhid": 7,
            "nexthops": [{"gateway": "198.18.0.11"}, {"gateway": "198.18.0.12"}],
        },
        {"dst": "198.19.200.2", "via": {"family": "inet6", "host": "fe80::1"}, "dev": "eth0"},
    ]
    ipv6 = [{"dst": "2001:2::9", "gateway": gateway} for gateway in ("2001:2::1", "2001:2::2")]
    assert kernel_routes([json.dumps(ipv4), json.dumps(ipv6)]) == {
        "default": {"198.18.0.1"},
        "198.18.0.0/16": {"eth0"},
        "198.19.200.1/32": {"198.18.0.11", "198.18.0.12"},
        "198.19.200.2/32": {"fe80::1"},
        "2001:2::9/128": {"2001:2::1", "2001:2::2"},
    }
