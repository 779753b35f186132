"""What a router behind which scenarios are played is told, and what it has to know."""

import json
from collections.abc import Mapping, Sequence
from typing import Any, cast

import anyio
import msgspec
import pytest

from chaos.errors import ChaosError
from chaos.instruments.probe_figures import ProbeStart
from chaos.instruments.running import RouteMonitor
from chaos.lab.lab import Lab
from chaos.lab.plan import node_plan
from chaos.lab.routers.seen import Session
from chaos.routed import Routing, Way
from cluster.config.configmap import config_of
from cluster.objects import ConfigMap

pytestmark = pytest.mark.slow(seconds=1)

VIP = "198.19.200.0"
HOPS = ("198.18.0.200", "198.18.0.201")
NODES = {f"n{number}": str(node_plan(number).address) for number in range(1, 5)}
CLIENT = ProbeStart("udp", VIP, 7, 0.004, 0.0, 0.0, (4001, 4002))


class _Lab:
    """Nodes and a router with these routes; sessions with `speaking` are up, and one with a stranger is not."""

    def __init__(self, hops: Sequence[str], speaking: Sequence[str] = tuple(NODES)) -> None:
        self.nodes = tuple(NODES)
        self.routers = {"frr": self}
        self._hops = hops
        self._speaking = speaking

    def node_address(self, node: str) -> str:
        return NODES[node]

    async def sessions(self) -> Mapping[str, Session]:
        up = {NODES[node]: Session("established", 64512) for node in self._speaking}
        return {**up, "198.18.0.99": Session("idle", 64512)}

    async def kernel_routes(self) -> Mapping[str, frozenset[str]]:
        return {f"{VIP}/32": frozenset(self._hops)}

    async def run(self, host: str, words: Sequence[str]) -> tuple[int, str]:
        assert host == "frr"
        port = int(words[words.index("sport") + 1])
        hop = self._hops[port - 4001]
        return (0, json.dumps([{"dst": VIP, "gateway": hop}])) if hop else (2, "RTNETLINK: unreachable\n")


def way(lab: _Lab, *, protected: bool = True) -> Way:
    made = Way(cast("Lab", lab), Routing(protected=protected))
    made.addresses = [VIP]
    return made


@pytest.mark.parametrize(
    ("routing", "hold_time_s", "protected", "bfd"),
    [(Routing(hold_time_s=9), 9, True, False), (Routing(protected=False, bfd=True), 90, False, True)],
)
def test_the_configuration_is_what_the_scenario_asks_for(
    routing: Routing, hold_time_s: int, protected: bool, bfd: bool
) -> None:
    (peer,) = config_of(msgspec.convert(routing.config(), ConfigMap)).peers
    assert peer.hold_time_s == hold_time_s
    assert (peer.next_hops is not None) is protected
    assert (peer.bfd is not None) is bfd


@pytest.mark.parametrize(
    ("lab", "protected", "why"),
    [
        (_Lab(HOPS), True, ""),
        (_Lab(tuple(NODES.values())), False, ""),
        (
            _Lab(HOPS[:1]),
            True,
            "the router sends 198.19.200.0 to 198.18.0.200, not to 198.18.0.200, 198.18.0.201",
        ),
        (_Lab(()), True, "the router sends 198.19.200.0 to nobody, not to 198.18.0.200, 198.18.0.201"),
        (
            _Lab(HOPS, ["n1", "n2", "n4"]),
            True,
            "the router speaks with 198.18.0.11, 198.18.0.12, 198.18.0.14, "
            "not with 198.18.0.11, 198.18.0.12, 198.18.0.13, 198.18.0.14",
        ),
    ],
)
def test_what_the_router_lacks_is_named(lab: _Lab, protected: bool, why: str) -> None:
    assert anyio.run(way(lab, protected=protected).unrest, tuple(NODES)) == why


def test_each_flow_goes_through_the_holder_of_its_next_hop_or_the_node_itself() -> None:
    owners = dict(zip(HOPS, ("n3", "n1"), strict=True))
    assert anyio.run(way(_Lab(HOPS)).nodes_of, CLIENT, owners) == {4001: "n3", 4002: "n1"}
    own = way(_Lab((NODES["n2"], NODES["n4"])), protected=False)
    assert anyio.run(own.nodes_of, CLIENT, {}) == {4001: "n2", 4002: "n4"}
    with pytest.raises(ChaosError, match=f"the router does not know {VIP}: RTNETLINK: unreachable"):
        anyio.run(way(_Lab((HOPS[0], ""))).nodes_of, CLIENT, owners)


def test_two_nodes_at_least_share_a_next_hop() -> None:
    lab = _Lab(HOPS)
    assert way(lab).next_hops == list(HOPS)
    lab.nodes = ("n1", "n2", "n3")
    assert way(lab).next_hops == [HOPS[0]]
    assert way(lab, protected=False).next_hops == []


def test_replaced_and_deleted_routes_to_services_count(tmp_path) -> None:
    record = tmp_path / "routes.txt"
    record.write_text(
        f"{VIP} nhid 23 proto bgp metric 20 \\\tnexthop via 198.18.0.11 dev eth0 weight 1\n"
        f"Deleted {VIP} nhid 23 proto bgp metric 20\n"
        "198.19.200.9 via 198.18.0.11 dev eth0 proto bgp\n\n"
    )
    assert RouteMonitor("route monitor", cast("Any", None), record).changes([VIP]) == 2
