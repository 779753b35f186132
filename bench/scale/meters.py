"""Reads the kernel's counters and tables, and the API server's audit log. None of it costs a speaker any time."""

import contextlib
import json
import re
import time
from collections import Counter
from collections.abc import Collection, Iterable
from datetime import datetime
from pathlib import Path
from typing import Final, NamedTuple

from announcer.layer2.wire.signed import MAGIC, Kind
from announcer.relay.kernel.netlink import Netfilter, Request, name
from bench.processes import stat_fields
from bench.scale.site import Site, nft, run, wait
from chaos.lab import kernel

_SIGNED: Final = f"@ll,336,16 0x{MAGIC.hex()} @ll,356,4"
"""Matches the kind of a speaker's ARP frame, in the trailer from byte 42 on."""
_BROADCASTS: Final = {
    "probes": f"{_SIGNED} {Kind.QUESTION}",
    "hellos": f"{_SIGNED} {Kind.HELLO}",
    "announcements": f"{_SIGNED} {Kind.ANNOUNCEMENT}",
    "kernel": "",
}
_GET_SET_ELEMENTS: Final = 10 << 8 | 13
"""NFNL_SUBSYS_NFTABLES and NFT_MSG_GETSETELEM."""
_AVOIDED: Final = Request(_GET_SET_ELEMENTS, 4, name(1, "vipring_relay") + name(2, "avoided_pairs"))


def cpu_s(site: Site) -> Counter[str]:
    """The CPU time of each node's speaker so far, with its child processes."""
    nodes = {process.pid: node for node, process in site.speakers.items()}
    used = Counter()
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            pid = int(entry.name)
            parent = int(stat_fields(int(entry.name))[1])
            if node := nodes.get(pid) or nodes.get(parent):
                # The clock of clock_getcpuclockid(3). /proc counts only in steps of 10 ms.
                used[node] += time.clock_gettime(~pid << 3 | 2)
    return used


def neighbours(site: Site) -> int:
    """The most IPv4 neighbour entries that a speaker's node has, in any state."""
    return max(
        Path(f"/proc/{each.pid}/net/arp").read_text().count("\n") - 1 for each in site.speakers.values()
    )


def count_broadcasts(site: Site, nodes: Iterable[str]) -> None:
    """Let the switch count the ARP broadcasts of these nodes."""
    ports = ", ".join(f'"{site.plan.node(node).data_port}"' for node in nodes)
    broadcast = f"iifname {{ {ports} }} ether daddr ff:ff:ff:ff:ff:ff ether type arp"
    rules = "".join(
        f'{broadcast} {match} counter accept comment "{kind}"\n' for kind, match in _BROADCASTS.items()
    )
    nft(f"table bridge count {{\nchain kinds {{\ntype filter hook prerouting priority 0\n{rules}}}\n}}")


def broadcasts() -> Counter[str]:
    """Those broadcasts so far, by kind."""
    found = re.findall(
        r'packets (\d+) bytes \d+ accept comment "(\w+)"', run(["nft", "list table bridge count"])
    )
    return Counter({kind: int(packets) for packets, kind in found})


def avoided_after(nodes: Collection[str], pairs: Collection[bytes], since: float) -> list[float]:
    """For each node, the seconds from `since` until its kernel avoids all pairs.

    A pair is a Service's and a Pod's packed address.
    """
    waiting = []
    took = []

    def all_avoid() -> bool:
        for netfilter in list(waiting):
            elements = b"".join(netfilter.dump(_AVOIDED))
            if all(pair in elements for pair in pairs):
                took.append(time.monotonic() - since)
                waiting.remove(netfilter)
        return not waiting

    with contextlib.ExitStack() as stack:
        for node in nodes:
            with kernel.inside(node):
                waiting.append(stack.enter_context(contextlib.closing(Netfilter())))
        wait("the dead nodes' Pods are avoided", all_avoid, 20, every_s=0.005)
    return took


def api_bytes(site: Site) -> Counter[str]:
    """The bytes that each speaker's node has got from the API server, with all headers."""
    rows = (line.partition(":") for line in Path("/proc/net/dev").read_text().splitlines()[2:])
    sent = {port.strip(): int(counters.split()[8]) for port, _, counters in rows}
    return Counter({node: sent[site.plan.node(node).mgmt_port] for node in site.speakers})


class Read(NamedTuple):
    """A speaker's successful list or watch. `at` is in seconds since 1970."""

    node: str
    verb: str
    resource: str
    at: float


def reads(site: Site, mark: int = 0) -> list[Read]:
    """The reads since a mark of the audit log. A list of one object only compares versions, and is left out."""
    nodes = {str(node.mgmt_address): node.name for node in site.plan.nodes}
    found = []
    for line in site.plane.audit.path.read_bytes()[mark:].split(b"\n")[:-1]:
        # A server that is killed may leave half a line, and other hosts are no keys of `nodes`.
        with contextlib.suppress(ValueError, KeyError):
            entry = json.loads(line)
            succeeded = entry["verb"] in {"list", "watch"} and entry["responseStatus"]["code"] == 200
            if succeeded and not re.search(r"limit=1\b", entry["requestURI"]):
                at = datetime.fromisoformat(entry["requestReceivedTimestamp"]).timestamp()
                found.append(
                    Read(nodes[entry["sourceIPs"][0]], entry["verb"], entry["objectRef"]["resource"], at)
                )
    return found
