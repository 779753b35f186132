"""FRR as a router: zebra writes the kernel's routes, bgpd and bfdd speak to the neighbours."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar, Final, override

import msgspec

from chaos.lab.routers.config import BgpNeighbour, RouterConfig
from chaos.lab.routers.router import Router
from chaos.lab.routers.seen import GRACEFUL_SHUTDOWN, Routes, SeenPath, Session

# -- configuration ----------------------------------------------------------------------------------------

_FAMILIES: Final = {4: "address-family ipv4 unicast", 6: "address-family ipv6 unicast"}


def commands(before: RouterConfig | None, after: RouterConfig) -> list[str]:
    """What to type into vtysh to get from one configuration to the other. Only changed neighbours are touched."""
    if after.text:
        return ["configure terminal", *after.text.splitlines()]
    router = f"router bgp {after.asn}"
    lines = [
        "configure terminal",
        *(line for neighbour in after.neighbours if neighbour.bfd for line in _profile(neighbour)),
    ]
    if before is not None and before.asn != after.asn:
        lines.append(f"no router bgp {before.asn}")
        before = None
    if before is None:
        # The import check concerns the router's own `networks` alone.
        lines += [router, "no bgp ebgp-requires-policy", "no bgp network import-check"]
    lines += [router, f"bgp router-id {after.router_id}"]
    old = before.neighbours if before else ()
    for neighbour in old:
        if neighbour not in after.neighbours:
            lines += _forget(neighbour)
    for neighbour in after.neighbours:
        if neighbour not in old:
            lines += _neighbour(neighbour)
    for version, family in _FAMILIES.items():
        gone = set(before.networks_of(version)) - set(after.networks) if before else set()
        lines += [
            family,
            *_paths(before.maximum_paths if before else None, after.maximum_paths),
            *(f"no network {network}" for network in sorted(gone)),
            *(f"network {network}" for network in after.networks_of(version)),
            *(f"neighbor {_name(n)} activate" for n in after.neighbours if n not in old),
            "exit-address-family",
        ]
    return lines


def _paths(before: int | None, after: int | None) -> list[str]:
    if after:
        return [f"maximum-paths {after}", f"maximum-paths ibgp {after}"]
    return ["no maximum-paths", "no maximum-paths ibgp"] if before else []


def _name(neighbour: BgpNeighbour) -> str:
    return f"from-{neighbour.address}" if neighbour.is_range else neighbour.interface or neighbour.address


def _profile_name(neighbour: BgpNeighbour) -> str:
    """Empty where FRR's default timers are used."""
    bfd = neighbour.bfd
    return f"{bfd.interval_ms}x{bfd.multiplier}" if bfd and (bfd.interval_ms or bfd.multiplier) else ""


def _profile(neighbour: BgpNeighbour) -> Iterator[str]:
    if neighbour.bfd and _profile_name(neighbour):
        yield from ("bfd", f"profile {_profile_name(neighbour)}")
        if neighbour.bfd.interval_ms:
            yield f"receive-interval {neighbour.bfd.interval_ms}"
            yield f"transmit-interval {neighbour.bfd.interval_ms}"
        if neighbour.bfd.multiplier:
            yield f"detect-multiplier {neighbour.bfd.multiplier}"
        yield from ("exit", "exit")


def _neighbour(neighbour: BgpNeighbour) -> Iterator[str]:
    name = _name(neighbour)
    if neighbour.is_range or neighbour.interface:
        yield f"neighbor {name} {'peer-group' if neighbour.is_range else 'interface'}"
    yield f"neighbor {name} remote-as {neighbour.asn}"
    if neighbour.password:
        yield f"neighbor {name} password {neighbour.password}"
    if neighbour.port != 179:
        yield f"neighbor {name} port {neighbour.port}"
    yield from (f"neighbor {name} timers {timers}" for timers in _timers(neighbour))
    if neighbour.local_address:
        yield f"neighbor {name} update-source {neighbour.local_address}"
    if neighbour.multihop:
        yield f"neighbor {name} ebgp-multihop"
    if neighbour.passive:
        yield f"neighbor {name} passive"
    if neighbour.extended_next_hop and ":" in neighbour.address:
        yield f"neighbor {name} capability extended-nexthop"
    if neighbour.bfd:
        profile = _profile_name(neighbour)
        yield f"neighbor {name} bfd" + (f" profile {profile}" if profile else "")
    match neighbour.graceful_restart:
        case "off":
            yield f"neighbor {name} graceful-restart-disable"
        case "on":
            yield f"neighbor {name} graceful-restart"
        case "helper":
            pass  # FRR's default
    if neighbour.is_range:
        yield f"bgp listen range {neighbour.address} peer-group {name}"


def _timers(neighbour: BgpNeighbour) -> Iterator[str]:
    if neighbour.hold_time_s is not None:
        yield f"{neighbour.keepalive_s} {neighbour.hold_time_s}"
    if neighbour.connect_retry_s is not None:
        yield f"connect {neighbour.connect_retry_s}"


def _forget(neighbour: BgpNeighbour) -> Iterator[str]:
    name = _name(neighbour)
    if neighbour.is_range:
        yield f"no bgp listen range {neighbour.address} peer-group {name}"
        yield f"no neighbor {name} peer-group"
    else:
        yield f"no neighbor {name}"


# -- answers ----------------------------------------------------------------------------------------------


class _Segment(msgspec.Struct):
    asns: list[int] = msgspec.field(name="list")


class _AsPath(msgspec.Struct):
    segments: list[_Segment] = []


class _Names(msgspec.Struct):
    names: list[str] = msgspec.field(name="list", default_factory=list)


class _NextHop(msgspec.Struct):
    ip: str
    scope: str = "global"


class _Peer(msgspec.Struct, rename="camel"):
    peer_id: str


class _Path(msgspec.Struct, rename="camel"):
    """A path, or the line about the prefix that comes before its paths and has no peer."""

    peer: _Peer | None = None
    aspath: _AsPath = msgspec.field(default_factory=_AsPath)
    loc_prf: int | None = None
    community: _Names = msgspec.field(default_factory=_Names)
    large_community: _Names = msgspec.field(default_factory=_Names)
    nexthops: list[_NextHop] = []
    stale: bool = False
    local: bool = False


class _Prefix(msgspec.Struct):
    """FRR 10 has this in place of the list of paths."""

    paths: list[_Path] = []


class _Table(msgspec.Struct):
    routes: dict[str, list[_Path] | _Prefix] = {}


_WELL_KNOWN: Final = {
    "gracefulShutdown": GRACEFUL_SHUTDOWN,
    "noExport": "65535:65281",
    "noAdvertise": "65535:65282",
    "localAs": "65535:65283",
    "noPeer": "65535:65284",
}


def table(text: str) -> dict[str, tuple[SeenPath, ...]]:
    """What `show bgp ipv4 unicast json detail` says."""
    listed = msgspec.json.decode(text, type=_Table).routes
    routes = {prefix: each.paths if isinstance(each, _Prefix) else each for prefix, each in listed.items()}
    return {prefix: tuple(_seen(path) for path in found if path.peer) for prefix, found in routes.items()}


def _seen(path: _Path) -> SeenPath:
    hops = sorted(path.nexthops, key=lambda hop: hop.scope != "global")
    return SeenPath(
        next_hop=hops[0].ip if hops and not path.local else "",
        peer=path.peer.peer_id if path.peer and not path.local else "",
        as_path=tuple(asn for segment in path.aspath.segments for asn in segment.asns),
        local_pref=path.loc_prf,
        communities=frozenset(_WELL_KNOWN.get(name, name) for name in path.community.names),
        large_communities=frozenset(path.large_community.names),
        stale=path.stale,
    )


class _BfdInfo(msgspec.Struct):
    status: str = ""


class _Neighbour(msgspec.Struct, rename="camel"):
    remote_as: int
    bgp_state: str
    bgp_timer_hold_time_msecs: int = 0
    peer_bfd_info: _BfdInfo = msgspec.field(default_factory=_BfdInfo)


def neighbours(text: str) -> dict[str, Session]:
    """What `show bgp neighbors json` says."""
    found = msgspec.json.decode(text, type=dict[str, _Neighbour])
    return {address: _session(neighbour) for address, neighbour in found.items()}


def _session(neighbour: _Neighbour) -> Session:
    state = neighbour.bgp_state.lower()
    return Session(
        state=state,
        asn=neighbour.remote_as,
        hold_time_s=neighbour.bgp_timer_hold_time_msecs // 1000 if state == "established" else None,
        bfd=neighbour.peer_bfd_info.status.lower().replace(" ", ""),
    )


# -- the router -------------------------------------------------------------------------------------------

# The daemons want to be user `frr` and in group `frrvty`, which a user namespace with one uid cannot give them. In a
# mount namespace of their own those are names of root. There they also leave their log buffers, sockets and state.
_ACCOUNTS: Final = {
    "passwd": "root:x:0:0::/:/bin/sh\nfrr:x:0:0::/:/bin/sh\n",
    "group": "root:x:0:\nfrr:x:0:\nfrrvty:x:0:frr\n",
}
_MOUNTS: Final = """
mount --bind passwd /etc/passwd
mount --bind group /etc/group
mount -t tmpfs tmpfs /var/tmp
mount -t tmpfs tmpfs /run
mkdir /run/frr
[ ! -d /var/lib/frr ] || mount -t tmpfs tmpfs /var/lib/frr
exec "$@"
"""


class Frr(Router):
    """FRR. It honours graceful shutdown by itself, and helps neighbours that restart."""

    package: ClassVar[str] = "frr"
    directories: ClassVar[tuple[str, ...]] = ("/usr/lib/frr", "/usr/libexec/frr")

    @override
    async def _start(self) -> None:
        for name, text in {**_ACCOUNTS, "empty.conf": "", "vtysh.conf": ""}.items():
            (self.directory / name).write_text(text, encoding="ascii")
        # Each finds the one before at its start: bgpd would not tell bfdd of its neighbours otherwise.
        self._start_daemon("zebra")
        await self._ready("zebra", "show zebra client summary")
        self._start_daemon("bfdd")
        await self._ready("bfdd", "show zebra client summary", "\nbfd ")
        self._start_daemon("bgpd", "--bgp_port", str(self.config.port))
        await self._ready("bgpd", "show zebra client summary", "\nbgp ")
        await self._type(commands(None, self.config))

    def _start_daemon(self, name: str, *arguments: str) -> None:
        common = ["--config_file", "empty.conf", "--pid_file", f"{name}.pid", "--log", "stdout"]
        common += ["--socket", "zserv.api", "--vty_socket", ".", "--vty_port", "0"]
        mounts = ["unshare", "--mount", "sh", "-e", "-c", _MOUNTS, "sh"]
        self._spawn(name, [*common, *arguments], within=mounts)

    async def _type(self, lines: Sequence[str]) -> str:
        """Give commands to vtysh, which stops at the first that is wrong."""
        typed = [word for line in lines for word in ("-c", line)]
        return await self._tool(self._program("vtysh"), "--config_dir", ".", "--vty_socket", ".", *typed)

    @override
    async def reconfigure(self, config: RouterConfig) -> None:
        await self._type(commands(self.config, config))
        self.config = config

    @override
    async def command(self, text: str) -> str:
        return await self._type([text])

    @override
    async def routes(self) -> Routes:
        return {
            **table(await self.command("show bgp ipv4 unicast json detail")),
            **table(await self.command("show bgp ipv6 unicast json detail")),
        }

    @override
    async def sessions(self) -> Mapping[str, Session]:
        return neighbours(await self.command("show bgp neighbors json"))

    @override
    async def clear(self, peer: str) -> None:
        await self.command(f"clear bgp {peer}")
