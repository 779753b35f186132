"""GoBGP: it keeps a table of routes and writes none into the kernel."""

from collections.abc import Mapping
from typing import ClassVar, Final, override

import msgspec

from chaos.lab.errors import LabError
from chaos.lab.routers.config import BgpNeighbour, RouterConfig
from chaos.lab.routers.router import Router
from chaos.lab.routers.seen import Routes, SeenPath, Session

# -- configuration ----------------------------------------------------------------------------------------


def render(config: RouterConfig) -> bytes:
    """The configuration file. Raises LabError for what GoBGP cannot do."""
    single = [neighbour for neighbour in config.neighbours if not neighbour.is_range]
    ranges = [neighbour for neighbour in config.neighbours if neighbour.is_range]
    return msgspec.json.format(
        msgspec.json.encode(
            {
                "global": {"config": {"as": config.asn, "router-id": config.router_id, "port": config.port}},
                "neighbors": [
                    _peer(neighbour, {"neighbor-address": neighbour.address}) for neighbour in single
                ],
                "peer-groups": [
                    _peer(neighbour, {"peer-group-name": neighbour.address}) for neighbour in ranges
                ],
                "dynamic-neighbors": [
                    {"config": {"prefix": neighbour.address, "peer-group": neighbour.address}}
                    for neighbour in ranges
                ],
            }
        )
    )


def _peer(neighbour: BgpNeighbour, name: Mapping[str, str]) -> dict[str, object]:
    if neighbour.bfd:
        raise LabError(f"neighbour {neighbour.address}: GoBGP has no BFD")
    if neighbour.password and neighbour.is_range:
        raise LabError(f"neighbours from {neighbour.address}: GoBGP 3.10 takes no password for a range")
    restarts = neighbour.graceful_restart != "off"
    timers = {}
    if neighbour.connect_retry_s is not None:
        timers["connect-retry"] = neighbour.connect_retry_s
    if neighbour.hold_time_s is not None:
        timers |= {"hold-time": neighbour.hold_time_s, "keepalive-interval": neighbour.keepalive_s}
    transport: dict[str, object] = {"passive-mode": neighbour.passive, "remote-port": neighbour.port}
    if neighbour.local_address:
        transport["local-address"] = neighbour.local_address
    family = {"mp-graceful-restart": {"config": {"enabled": restarts}}}
    return {
        "config": {**name, "peer-as": neighbour.asn, "auth-password": neighbour.password},
        "timers": {"config": timers},
        "transport": {"config": transport},
        "ebgp-multihop": {"config": {"enabled": neighbour.multihop, "multihop-ttl": 255}},
        "graceful-restart": {
            "config": {
                "enabled": restarts,
                "helper-only": neighbour.graceful_restart == "helper",
                "restart-time": 120,
            }
        },
        "afi-safis": [
            {"config": {"afi-safi-name": "ipv4-unicast"}, **family},
            {"config": {"afi-safi-name": "ipv6-unicast"}, **family},
        ],
    }


# -- answers ----------------------------------------------------------------------------------------------

_NEXT_HOP: Final = 3
_LOCAL_PREF: Final = 5
_MP_REACH: Final = 14
"""Types of path attributes (RFC 4271, RFC 4760)."""
_STATES: Final = ("unknown", "idle", "connect", "active", "opensent", "openconfirm", "established")


class _Segment(msgspec.Struct):
    asns: list[int] = []


class _Large(msgspec.Struct):
    asn: int = msgspec.field(name="ASN")
    first: int = msgspec.field(name="LocalData1")
    second: int = msgspec.field(name="LocalData2")


class _Attribute(msgspec.Struct):
    type: int
    value: msgspec.Raw = msgspec.Raw()
    nexthop: str = ""
    as_paths: list[_Segment] = []
    communities: list[int] = []


class _Path(msgspec.Struct):
    attrs: list[_Attribute] = []
    stale: bool = False
    peer: str = msgspec.field(name="neighbor-ip", default="")


def table(text: str) -> dict[str, tuple[SeenPath, ...]]:
    """What `gobgp -j global rib` says."""
    found = msgspec.json.decode(text, type=dict[str, list[_Path]])
    return {prefix: tuple(_seen(path) for path in paths) for prefix, paths in found.items()}


def _seen(path: _Path) -> SeenPath:
    attributes = {attribute.type: attribute for attribute in path.attrs}
    hop = attributes.get(_MP_REACH) or attributes.get(_NEXT_HOP)
    preference = attributes.get(_LOCAL_PREF)
    large = attributes.get(32)
    return SeenPath(
        next_hop=hop.nexthop if hop and path.peer else "",
        peer=path.peer,
        as_path=tuple(asn for a in path.attrs for segment in a.as_paths for asn in segment.asns),
        local_pref=msgspec.json.decode(preference.value, type=int) if preference else None,
        communities=frozenset(f"{c >> 16}:{c & 0xFFFF}" for a in path.attrs for c in a.communities),
        large_communities=frozenset(
            f"{c.asn}:{c.first}:{c.second}"
            for c in (msgspec.json.decode(large.value, type=list[_Large]) if large else ())
        ),
        stale=path.stale,
    )


class _State(msgspec.Struct):
    neighbor_address: str
    peer_asn: int
    session_state: int = 0


class _TimerState(msgspec.Struct):
    negotiated_hold_time: int = 0


class _Timers(msgspec.Struct):
    state: _TimerState = msgspec.field(default_factory=_TimerState)


class _Neighbour(msgspec.Struct):
    state: _State
    timers: _Timers = msgspec.field(default_factory=_Timers)


def neighbours(text: str) -> dict[str, Session]:
    """What `gobgp -j neighbor` says."""
    found: dict[str, Session] = {}
    for neighbour in msgspec.json.decode(text, type=list[_Neighbour]):
        state = _STATES[neighbour.state.session_state]
        hold_time_s = neighbour.timers.state.negotiated_hold_time if state == "established" else None
        found[neighbour.state.neighbor_address] = Session(state, neighbour.state.peer_asn, hold_time_s)
    return found


class _Address(msgspec.Struct):
    local: str = ""


class _Interface(msgspec.Struct):
    addr_info: list[_Address] = []


# -- the router -------------------------------------------------------------------------------------------


class GoBgp(Router):
    """GoBGP. It forwards nothing, has no BFD, and ignores the community of graceful shutdown."""

    package: ClassVar[str] = "gobgpd"

    @override
    async def _start(self) -> None:
        (self.directory / "gobgp.json").write_bytes(render(self.config))
        # One that was killed leaves its socket, and the next does not take its place.
        (self.directory / "gobgp.sock").unlink(missing_ok=True)
        listen = ["--api-hosts", "unix://gobgp.sock", "--pprof-disable", "--log-plain"]
        self._spawn("gobgpd", ["-t", "json", "-f", "gobgp.json", *listen])
        await self._ready("gobgpd", "global", f"AS:        {self.config.asn}")
        await self._announce(self.config.networks)

    async def _announce(self, networks: tuple[str, ...]) -> None:
        for network in networks:
            ipv6 = ":" in network
            # Over a session of IPv4 it would put an address of IPv4 there.
            hop = f" nexthop {await self._address()}" if ipv6 else ""
            await self.command(f"global rib -a {'ipv6' if ipv6 else 'ipv4'} add {network}{hop}")

    async def _address(self) -> str:
        """A global IPv6 address of the router."""
        listing = await self._tool("ip", "-6", "-json", "address", "show", "scope", "global")
        for interface in msgspec.json.decode(listing, type=list[_Interface]):
            for address in interface.addr_info:
                return address.local
        raise LabError("the router has no IPv6 address, and networks of IPv6")

    @override
    async def reconfigure(self, config: RouterConfig) -> None:
        """Start anew with another configuration: what GoBGP takes while it runs is not all of it."""
        await self.stop()
        self.config = config
        await self.start()

    @override
    async def command(self, text: str) -> str:
        return await self._tool(self._program("gobgp"), "--target", "unix:gobgp.sock", *text.split())

    @override
    async def routes(self) -> Routes:
        return {
            **table(await self.command("-j global rib -a ipv4")),
            **table(await self.command("-j global rib -a ipv6")),
        }

    @override
    async def sessions(self) -> Mapping[str, Session]:
        return neighbours(await self.command("-j neighbor"))

    @override
    async def clear(self, peer: str) -> None:
        await self.command(f"neighbor {peer} reset")
