"""BIRD 2 or 3 as a router: one process, one configuration file, answers for people that are read line by line."""

import re
from collections.abc import Iterator, Mapping
from typing import ClassVar, Final, override

from chaos.lab.errors import LabError
from chaos.lab.routers.config import Bfd, BgpNeighbour, RouterConfig
from chaos.lab.routers.router import Router
from chaos.lab.routers.seen import Routes, SeenPath, Session

# -- configuration ----------------------------------------------------------------------------------------


def render(config: RouterConfig) -> str:
    """The configuration file."""
    return config.text or "\n".join(_lines(config)) + "\n"


def _lines(config: RouterConfig) -> Iterator[str]:
    yield "log stderr all;"
    yield f"router id {config.router_id};"
    yield "protocol device {}"
    yield "protocol bfd {}"
    # RFC 8326: a path with this community is used only where there is no other.
    yield "filter received { if (65535, 0) ~ bgp_community then bgp_local_pref = 0; accept; }"
    for version in (4, 6):
        routes = "".join(f" route {network} unreachable;" for network in config.networks_of(version))
        yield f"protocol static own{version} {{ ipv{version};{routes} }}"
        yield f"protocol kernel kernel{version} {{"
        yield f"  merge paths on{f' limit {config.maximum_paths}' if config.maximum_paths else ''};"
        yield "  scan time 1;"
        # Own networks are for neighbours: in the kernel they would hide the interfaces that lead there.
        yield f"  ipv{version} {{ import none; export where source = RTS_BGP; }};"
        yield "}"
    for neighbour in config.neighbours:
        yield from _neighbour(neighbour, config)


def _neighbour(neighbour: BgpNeighbour, config: RouterConfig) -> Iterator[str]:
    # BIRD knows a protocol by its name when it takes another configuration.
    name = "peer_" + re.sub(r"\W", "_", neighbour.address)
    if neighbour.interface:
        yield f'protocol radv {{ interface "{neighbour.interface}" {{ default lifetime 0; }}; }}'
    yield f"protocol bgp {name} {{"
    if neighbour.interface:
        yield f'  interface "{neighbour.interface}";'
    yield f"  local {neighbour.local_address} port {config.port} as {config.asn};"
    if neighbour.is_range:
        yield f"  neighbor range {neighbour.address} as {neighbour.asn};"
        yield f'  dynamic name "{name}_";'
    else:
        yield f"  neighbor {neighbour.address} port {neighbour.port} as {neighbour.asn};"
    if neighbour.multihop:
        yield "  multihop;"
    elif neighbour.asn == config.asn:
        # Else BIRD looks for the next hops of an internal neighbour in its own table, and finds none.
        yield "  direct;"
    if neighbour.passive:
        yield "  passive;"
    if neighbour.password:
        yield f'  password "{neighbour.password}";'
    if neighbour.bfd:
        yield f"  bfd {_bfd(neighbour.bfd)};"
    if neighbour.hold_time_s is not None:
        yield f"  hold time {neighbour.hold_time_s};"
        yield f"  keepalive time {max(1, neighbour.keepalive_s)};"
    if neighbour.connect_retry_s is not None:
        yield f"  connect delay time {neighbour.connect_retry_s};"
        yield f"  connect retry time {neighbour.connect_retry_s};"
    if neighbour.short_error_wait:
        yield "  error wait time 1, 5;"
    if neighbour.graceful_restart != "helper":
        yield f"  graceful restart {neighbour.graceful_restart};"
    received = "filter received" if neighbour.shutdown_filter and neighbour.asn != config.asn else "all"
    extended = " extended next hop on;" if neighbour.extended_next_hop and ":" in neighbour.address else ""
    yield f"  ipv4 {{ import {received}; export all;{extended} }};"
    yield f"  ipv6 {{ import {received}; export all; }};"
    yield "}"


def _bfd(bfd: Bfd) -> str:
    timers = f"interval {bfd.interval_ms} ms; " if bfd.interval_ms else ""
    timers += f"multiplier {bfd.multiplier}; " if bfd.multiplier else ""
    return f"{{ {timers}}}" if timers else "on"


# -- answers ----------------------------------------------------------------------------------------------

_ROUTE: Final = re.compile(r"(?P<prefix>\S*)\s+\w+ \[(?P<protocol>\S+) [^]]*\]")
_ATTRIBUTE: Final = re.compile(r"\t(?:BGP\.|bgp_)(\w+): (.*)")
_PROTOCOL: Final = re.compile(r"(\S+)\s+BGP\s")
_DETAIL: Final = re.compile(r"\s+([^:]+):\s+(.*)")
_RESTARTING: Final = "Neighbor graceful restart active"
_PAIR: Final = re.compile(r"\(([\d, ]+)\)")


def table(text: str, found: Mapping[str, Mapping[str, str]]) -> dict[str, tuple[SeenPath, ...]]:
    """What `show route all` says. `found` is what `protocols` returns."""
    listed: list[tuple[str, Mapping[str, str], dict[str, str]]] = []
    for line in text.splitlines():
        if head := _ROUTE.match(line):
            # Other paths to a prefix come after the best one, without its name.
            prefix = head["prefix"] or listed[-1][0]
            listed.append((prefix, found.get(head["protocol"], {}), {}))
        elif attribute := _ATTRIBUTE.match(line):
            listed[-1][2][attribute[1]] = attribute[2]
    paths: dict[str, tuple[SeenPath, ...]] = {}
    for prefix, protocol, attributes in listed:
        paths[prefix] = (*paths.get(prefix, ()), _seen(attributes, protocol))
    return paths


def _seen(attributes: Mapping[str, str], protocol: Mapping[str, str]) -> SeenPath:
    as_path = attributes.get("as_path") or attributes.get("path", "")
    local_pref = attributes.get("local_pref")
    return SeenPath(
        next_hop=attributes.get("next_hop", "").split(" ")[0],
        peer=_address(protocol) if protocol else "",
        as_path=tuple(int(asn) for asn in re.findall(r"\d+", as_path)),
        local_pref=int(local_pref) if local_pref else None,
        communities=_communities(attributes.get("community", "")),
        large_communities=_communities(attributes.get("large_community", "")),
        # BIRD says it of the neighbour alone.
        stale=_RESTARTING in protocol,
    )


def _communities(text: str) -> frozenset[str]:
    return frozenset(found.replace(" ", "").replace(",", ":") for found in _PAIR.findall(text))


def protocols(text: str) -> dict[str, dict[str, str]]:
    """The BGP protocols in what `show protocols all` says: by name, what stands before and after each colon."""
    found: dict[str, dict[str, str]] = {}
    current: dict[str, str] = {}
    for line in text.splitlines():
        if line[:1].strip():
            current = {}
            if head := _PROTOCOL.match(line):
                found[head[1]] = current
        elif line.strip() == _RESTARTING:
            current[_RESTARTING] = ""
        elif detail := _DETAIL.match(line):
            current.setdefault(detail[1], detail[2])
    return {name: details for name, details in found.items() if "Neighbor address" in details}


def bfd_states(text: str) -> dict[str, str]:
    """The state of each BFD session by address, in what `show bfd sessions` says."""
    rows = [line.split() for line in text.splitlines()]
    return {row[0]: row[2].lower() for row in rows if len(row) == 6}


def session(details: Mapping[str, str], bfd: Mapping[str, str]) -> Session:
    """One neighbour, from its protocol's details."""
    hold = details.get("Hold timer", "").partition("/")[2]
    return Session(
        state=details["BGP state"].lower(),
        asn=int(details["Neighbor AS"]),
        hold_time_s=int(hold) if hold else None,
        bfd=bfd.get(_address(details), ""),
    )


def _address(details: Mapping[str, str]) -> str:
    """The neighbour's address, without the interface of a link-local one."""
    return details["Neighbor address"].partition("%")[0]


# -- the router -------------------------------------------------------------------------------------------


class Bird(Router):
    """BIRD. It honours graceful shutdown by a filter alone, and helps neighbours that restart."""

    package: ClassVar[str] = "bird2"

    @override
    async def _start(self) -> None:
        self._write(self.config)
        self._spawn("bird", ["-f", "-c", "bird.conf", "-s", "bird.sock", "-P", "bird.pid"])
        await self._ready("bird", "show status", "Daemon is up and running")

    def _write(self, config: RouterConfig) -> None:
        (self.directory / "bird.conf").write_text(render(config), encoding="utf-8")

    @override
    async def reconfigure(self, config: RouterConfig) -> None:
        self._write(config)
        said = await self.command("configure")
        if "Reconfigured" not in said and "Reconfiguration in progress" not in said:
            raise LabError(f"bird refused its configuration: {said.strip()}")
        self.config = config

    @override
    async def command(self, text: str) -> str:
        return await self._tool(self._program("birdc"), "-s", "bird.sock", *text.split())

    @override
    async def routes(self) -> Routes:
        found = protocols(await self.command("show protocols all"))
        return table(await self.command("show route all"), found)

    @override
    async def sessions(self) -> Mapping[str, Session]:
        bfd = bfd_states(await self.command("show bfd sessions"))
        found = protocols(await self.command("show protocols all"))
        return {_address(details): session(details, bfd) for details in found.values()}

    @override
    async def clear(self, peer: str) -> None:
        found = protocols(await self.command("show protocols all"))
        for name, details in found.items():
            if _address(details) == peer:
                await self.command(f"restart {name}")
                return
        raise LabError(f"bird has no neighbour {peer}")
