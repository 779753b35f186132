"""Nodes that share addresses, with speakers or with keepalived, and the gratuitous ARP that shows each move."""

import contextlib
import os
import select
import shutil
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, Self

from bench.objects import POOLS
from bench.yard import Yard, ip, until

PATIENCE_S: Final = 10.0
SERVICES: Final = 30
"""Enough that each of five nodes owns one."""
_EXPLAINING: Final = ("memberSuspect", "memberDead", "leaseExpired", "responderStalled", "ownerChanged")
_ARP: Final = 0x0806
_SO_TIMESTAMPNS: Final = 35
_PATH: Final = f"{os.environ['PATH']}:/usr/sbin"


def _program(name: str, package: str) -> str:
    if (found := shutil.which(name, path=_PATH)) is None:
        raise SystemExit(f"bench: needs: apt-get install {package}")
    return found


class Group:
    """A context manager that starts all nodes. It listens on their bridge."""

    def __init__(self, yard: Yard) -> None:
        self.yard = yard
        self._stack = contextlib.ExitStack()
        self._owners: dict[bytes, bytes] = {}
        self._began = 0.0

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.yard)
            self._frames = stack.enter_context(
                socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ARP))
            )
            self._frames.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
            self._frames.bind(("br0", _ARP))
            self._stack = stack
            self._start_all()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *problem) -> None:
        self._stack.__exit__(*problem)

    def _start_all(self) -> None:
        raise NotImplementedError

    def start(self, node: str) -> None:
        """Start a node's processes again, and wait until it has its addresses back."""
        raise NotImplementedError

    def victim(self, number: int) -> str:
        """The node that suffers this fault of a round. It owns an address."""
        raise NotImplementedError

    def _process(self, node: str) -> subprocess.Popen:
        raise NotImplementedError

    def processes(self, node: str) -> list[int]:
        """The node's main process, and its children."""
        pid = self._process(node).pid
        tasks = Path(f"/proc/{pid}/task").iterdir()
        return [pid, *(int(child) for task in tasks for child in (task / "children").read_text().split())]

    def signal(self, node: str, number: int, *, children: bool) -> None:
        """Send a signal. A failover's time counts from here."""
        pids = self.processes(node)
        self._began = time.time()
        for pid in pids if children else pids[:1]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def stop(self, node: str) -> None:
        """Kill the node's processes."""
        self.signal(node, signal.SIGKILL, children=True)
        self._process(node).wait()

    @contextlib.contextmanager
    def cut(self, node: str) -> Iterator[None]:
        """Take the node's port off the bridge, which keeps its carrier. A failover's time counts from the command's start."""
        self._began = time.time()
        ip(f"link set to-{node} nomaster")
        yield
        ip(f"link set to-{node} master br0")

    def lose(self, percent: int) -> None:
        """Have the bridge drop so many of the frames between nodes."""
        chain = f"type filter hook forward priority 0; numgen random mod 100 < {percent} drop;"
        subprocess.run(
            [_program("nft", "nftables"), f"table bridge loss {{ chain c {{ {chain} }}; }}"], check=True
        )

    def forget_moves(self) -> None:
        """Read what was announced so far."""
        list(self._moves(0))

    def count_moves(self, seconds: float) -> int:
        """The moves from `forget_moves` until so many seconds from now."""
        return len(list(self._moves(seconds)))

    def wait_for_move(self, node: str, seconds: float) -> float | None:
        """The seconds from the fault until another node announced one of this node's addresses."""
        mac = self._mac(node)
        return next((at - self._began for at, before in self._moves(seconds) if before == mac), None)

    def _mac(self, node: str) -> bytes:
        return bytes.fromhex(self.yard.nodes[node].mac.replace(":", ""))

    def _moves(self, seconds: float) -> Iterator[tuple[float, bytes]]:
        """When an address got another MAC, and the one that it had."""
        end = time.monotonic() + seconds
        while select.select([self._frames], [], [], max(0.0, end - time.monotonic()))[0]:
            frame, ((_, _, stamp),), _, _ = self._frames.recvmsg(64, 64)
            mac, sender, target = frame[22:28], frame[28:32], frame[38:42]
            if sender == target:
                before, self._owners[sender] = self._owners.get(sender, mac), mac
                if before != mac:
                    whole, nanoseconds = struct.unpack("ll", stamp)
                    yield whole + nanoseconds / 1e9, before


class Speakers(Group):
    """Today's speakers with these flags, or those of a release."""

    def __init__(self, nodes: int, *, flags: Sequence[str] = (), release: str | None = None) -> None:
        super().__init__(
            Yard(
                nodes=nodes,
                services=SERVICES,
                pools=POOLS[:1],
                relay="on",
                flags=flags,
                release=release,
            )
        )
        self._forgotten: set[str] = set()

    def _start_all(self) -> None:
        self.yard.start_speakers()
        self._settle()

    def start(self, node: str) -> None:
        """See `Group`."""
        self.yard.start_speaker(node)
        until(f"the ring with {node}", self.yard.agreed)
        self._settle()

    def _settle(self) -> None:
        def settled() -> bool:
            self.forget_moves()
            views = [self.yard.status(node).get("vips", ()) for node in self.yard.nodes]
            owners = {(vip["address"], vip["owner"]) for vips in views for vip in vips}
            nodes = zip(self.yard.nodes, views, strict=True)
            return len(owners) == SERVICES and owners == {
                (vip["address"], node) for node, vips in nodes for vip in vips if vip["announcing"]
            }

        until("each address with its owner", settled)
        # The socket overflows while speakers start, so its last frame for an address may be a former owner's.
        for vip in self.yard.status(next(iter(self.yard.nodes)))["vips"]:
            self._owners[socket.inet_aton(vip["address"])] = self._mac(vip["owner"])

    def victim(self, number: int) -> str:
        """See `Group`."""
        node = list(self.yard.nodes)[number]
        if not any(vip["announcing"] for vip in self.yard.status(node)["vips"]):
            raise SystemExit(f"bench: {node} owns no address")
        return node

    def forget_moves(self) -> None:
        """See `Group`."""
        super().forget_moves()
        self._forgotten = set(self._events())

    def count_moves(self, seconds: float) -> int:
        """A death counts too, because its gratuitous ARP may be lost. What the speakers logged of it is printed."""
        moves = super().count_moves(seconds)
        events = sorted(set(self._events()) - self._forgotten)
        if count := moves + sum('"event":"memberDead"' in line for line in events):
            print(*events, sep="\n", flush=True)
        return count

    def _events(self) -> list[str]:
        lines = (line for node in self.yard.nodes for line in self.yard.output(node).splitlines())
        return [line for line in lines if any(f'"event":"{event}"' in line for event in _EXPLAINING)]

    def _process(self, node: str) -> subprocess.Popen:
        return self.yard.speakers[node]


class Keepalived(Group):
    """VRRP with advertisements every 50 ms. The first node has the highest priority."""

    _ADDRESS: Final = "198.18.200.1"

    def __init__(self, nodes: int) -> None:
        super().__init__(Yard(nodes=nodes, services=0))
        self._running: dict[str, subprocess.Popen] = {}

    def _start_all(self) -> None:
        for node in self.yard.nodes:
            self.start(node)
            self._stack.callback(self.stop, node)

    def start(self, node: str) -> None:
        """See `Group`."""
        host, base = self.yard.nodes[node], self.yard.directory / node
        priority = 200 - list(self.yard.nodes).index(node)
        base.write_text(
            f"vrrp_instance one {{\n version 3\n interface eth0\n virtual_router_id 1\n priority {priority}\n"
            f" advert_int 0.05\n virtual_ipaddress {{\n {self._ADDRESS}/32\n }}\n}}\n"
        )
        base.chmod(0o600)
        for stale in base.parent.glob(f"{node}.*pid"):
            stale.unlink()
        subprocess.run([*host.enter, "ip", "address", "flush", "to", f"{self._ADDRESS}/32"], check=True)
        files = ["-f", base, "-p", f"{base}.pid", "-r", f"{base}.vrrp-pid"]
        command = [
            *host.enter,
            _program("keepalived", "keepalived"),
            "--dont-fork",
            "--vrrp",
            "--no-syslog",
            *files,
        ]
        self._running[node] = subprocess.Popen(command, start_new_session=True)
        until("keepalived's address on the first node", self._is_home)

    def _is_home(self) -> bool:
        self.forget_moves()
        first = next(iter(self.yard.nodes.values()))
        return self._owners.get(socket.inet_aton(self._ADDRESS), b"").hex(":") == first.mac

    def victim(self, number: int) -> str:  # noqa: ARG002 - only the first node owns an address
        """See `Group`."""
        first = next(iter(self.yard.nodes))
        if not self._is_home():
            # After a short cut, the last gratuitous ARP can be that of a node that has stepped back since.
            self.stop(first)
            self.start(first)
        return first

    def _process(self, node: str) -> subprocess.Popen:
        return self._running[node]
