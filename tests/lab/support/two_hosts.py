"""Run inside a network namespace of its own: two hosts behind a bridge, measured by all instruments of chaos.

Both hosts are namespaces made here. Host a has the address, of either family, from the start. The steps, each waited
for by what the records say: the probe is answered, then b takes the address too (two owners), then a loses it (one
owner), then b loses it (none), then b takes it again and the probe is answered again. Prints where the records are
and when the last step began, as JSON.

    python -m tests.lab.support.two_hosts DIRECTORY 4|6
"""

import contextlib
import json
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from tests.namespaces import Namespace

INSTRUMENTS = Path(__file__).parents[3] / "chaos/instruments"
VIPS = {4: "198.18.1.0", 6: "2001:2:0:1::1:0"}
CLIENTS = {4: "198.18.0.2", 6: "2001:2:0:1::2"}
PREFIX = {4: 16, 6: 64}
MACS = {"a": "02:00:00:00:00:0a", "b": "02:00:00:00:00:0b"}

ECHO = """
import socket, sys
s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
s.bind(("::", 7))  # for both families
while True:
    data, who = s.recvfrom(2048)
    try:
        s.sendto(sys.argv[1].encode() + b" " + data, who)
    except OSError:
        pass  # the address was taken away between question and answer
"""
HTTP = """
import http.server, socket, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
    def log_message(self, *args):
        pass
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
Server(("::", 80), Handler).serve_forever()
"""


def run(*args: str) -> None:
    subprocess.run(args, check=True)


def start(stack: contextlib.ExitStack, *args: str | Path) -> subprocess.Popen[bytes]:
    child = subprocess.Popen(args)
    stack.callback(child.wait)
    stack.callback(child.kill)
    return child


def wait(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 10
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"gave up waiting: {what}")
        time.sleep(0.02)  # between two looks


def lines(path: Path) -> list[list[object]]:
    if not path.exists():
        return []
    return [json.loads(line) for line in path.read_text().splitlines(keepends=True) if line.endswith("\n")]


def address_of(addresses: dict[int, str], version: int) -> list[str]:
    """What `ip address add` gets. An IPv6 address has to be there at once, also where another host has it."""
    return [f"{addresses[version]}/{PREFIX[version]}", *(["nodad"] if version == 6 else [])]


class Host:
    """One namespace, with an echo server and a web server."""

    def __init__(self, name: str, version: int, stack: contextlib.ExitStack) -> None:
        self.address = address_of(VIPS, version)
        namespace = Namespace(None, stack)
        self.enter = namespace.enter
        run(
            "ip",
            "link",
            "add",
            f"to-{name}",
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "address",
            MACS[name],
            "netns",
            str(namespace.holder.pid),
        )
        run("ip", "link", "set", f"to-{name}", "master", "br0", "up")
        self.ip("link", "set", "eth0", "up")
        for script in (ECHO, HTTP):
            start(stack, *self.enter, sys.executable, "-I", "-S", "-c", script, name)

    def ip(self, *args: str) -> None:
        run(*self.enter, "ip", *args)

    def take(self) -> None:
        self.ip("address", "add", *self.address, "dev", "eth0")

    def lose(self) -> None:
        self.ip("address", "del", *self.address[:1], "dev", "eth0")


def main(out: Path, version: int, stack: contextlib.ExitStack) -> None:
    vip = VIPS[version]
    run("ip", "link", "add", "br0", "type", "bridge")
    run("ip", "address", "add", *address_of(CLIENTS, version), "dev", "br0")
    run("ip", "link", "set", "br0", "up")
    a = Host("a", version, stack)
    b = Host("b", version, stack)
    a.take()
    script = [sys.executable, "-I", "-S"]
    measured_by = {
        "udp": ["probe.py", "udp", vip, "7"],
        "http": ["probe.py", "http", vip, "80", "--rate", "50"],
        "observer": ["observer.py", "br0", "--vip", vip],
        "frames": ["recorder.py", "br0", "--network", f"{vip}/{24 if version == 4 else 120}"],
        "neighbour": ["neighbour.py", "br0", vip, "--forget", "0.1"],
    }
    files = {name: out / f"{name}.jsonl" for name in measured_by}
    measuring = [
        start(stack, *script, INSTRUMENTS / name, *arguments, "--out", files[record])
        for record, (name, *arguments) in measured_by.items()
    ]

    def answering(*names: str) -> bool:
        record = lines(files["observer"])
        last = max((int(str(line[1])) for line in record if line[0] == "q"), default=0) - 2
        return {line[3] for line in record if line[0] == "a" and line[1] == last} == {
            MACS[name] for name in names
        }

    def answered_since(at: float) -> bool:
        return all(
            any(line[0] == "answered" and float(str(line[2])) > at for line in lines(files[name]))
            for name in ("udp", "http")
        )

    wait("answers", lambda: answered_since(0))
    wait("one owner", lambda: answering("a"))
    b.take()
    wait("two owners", lambda: answering("a", "b"))
    a.lose()
    wait("the other owner", lambda: answering("b"))
    run("ip", "neigh", "flush", "dev", "br0")
    fault = time.monotonic()
    wait("answers of the other", lambda: answered_since(fault))
    fault = time.monotonic()
    b.lose()
    # After it is lost: answers go on until the command has run.
    gone = time.monotonic()
    wait("no owner", answering)
    # Before it is taken: the first answer may come while the command is still returning.
    back = time.monotonic()
    b.take()
    # What Linux says by itself only where arp_notify is set, and what every speaker says.
    run("ip", "neigh", "flush", "dev", "br0")
    wait("answers again", lambda: answered_since(back))
    wait("an owner again", lambda: answering("b"))
    for process in measuring:
        process.send_signal(signal.SIGTERM)
    codes = [process.wait(timeout=10) for process in measuring]
    print(json.dumps({"fault": fault, "gone": gone, "back": back, "codes": codes}))


if __name__ == "__main__":
    with contextlib.ExitStack() as opened:
        main(Path(sys.argv[1]), int(sys.argv[2]), opened)
