"""A speaker that behaves like MetalLB's, for tests of the way from it and back: run in a container of the lab.

What it does is what MetalLB v0.9 and v0.12 do on layer 2: a member of hashicorp/memberlist without meta, keyed by the
first 16 bytes of the secret; SHA-256 order over the live members; unsigned ARP answers to everybody, from the first
moment; gratuitous ARP for five seconds; a goodbye of one second at SIGTERM. It holds no claim, asks nobody, and knows
nothing of vipring.

Since v0.14 it reads the secret from a file and takes 32 bytes of it, and heeds the label that excludes a node. It
also announces all addresses to the BGPPeers that have no node selector. As v0.16 it answers health probes; as v0.14
and v0.15 it serves metrics.
"""

import argparse
import asyncio
import hashlib
import json
import os
import random
import signal
import socket
import struct
import sys
from functools import partial
from pathlib import Path

from cluster.api.client import ApiClient
from cluster.api.reflector import Reflector
from cluster.api.watch import Deleted, Upserted
from cluster.objects import Node, Object, ObjectMeta, Pod, Service
from tests.interop.metallb_bgp import Session

ARP = 0x0806
BROADCAST = b"\xff" * 6
ROUNDS = 5
ROUND_S = 1.1
LEAVE_S = 1.0
PACKET_OUTGOING = 4
HEALTH_PORT = 17472
EXCLUDE = "node.kubernetes.io/exclude-from-external-load-balancers"


class Address(Object, frozen=True):
    ip: str = ""
    node_name: str | None = None


class Subset(Object, frozen=True):
    addresses: list[Address] | None = None


class Endpoints(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    subsets: list[Subset] | None = None


def owner(version, service, address, members, ready):
    """The node that announces an address; `ready` are the nodes with a ready endpoint of the Service."""
    old = version < (0, 11)
    local = service.spec.external_traffic_policy == "Local"
    candidates = members & ready if old or local else members if ready else set()
    text = service.metadata.key if old else address
    return min(candidates, key=lambda node: hashlib.sha256(f"{node}#{text}".encode()).digest(), default=None)


def frame(operation, mac, sender, target_mac, target, to):
    """An ARP frame for IPv4."""
    addresses = mac + socket.inet_aton(sender) + target_mac + socket.inet_aton(target)
    return (to + mac + struct.pack("!HHHBBH", ARP, 1, 0x0800, 6, 4, operation) + addresses).ljust(60, b"\0")


class Speaker:
    def __init__(self, node, version):
        self.node = node
        self.version = version
        self.members = set()
        self.services = {}
        self.endpoints = {}
        self.nodes = {}
        self.announced = {}
        """The tasks that send gratuitous ARP, by address."""
        self.sockets = {}
        self.served = {}
        """The Service of each address that has a ready endpoint."""
        self.sessions = []

    def open(self):
        """One socket on each interface with broadcasts that is no part of another."""
        for link in Path("/sys/class/net").iterdir():
            flags = int((link / "flags").read_text(), 16)
            if not flags & 0x1 or not flags & 0x2 or flags & 0x80 or (link / "master").exists():
                continue
            wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ARP))
            wire.bind((link.name, ARP))
            wire.setblocking(False)
            self.sockets[link.name] = wire, bytes.fromhex((link / "address").read_text().replace(":", ""))
            asyncio.get_running_loop().add_reader(wire, self.answer_arp, wire, self.sockets[link.name][1])

    def answer_arp(self, wire, own):
        data, source = wire.recvfrom(2048)
        if source[2] == PACKET_OUTGOING or len(data) < 42 or data[20:22] != b"\0\1":
            return
        if data[:6] not in (BROADCAST, own):
            return
        address = socket.inet_ntoa(data[38:42])
        if address in self.announced:
            wire.send(frame(2, own, address, data[22:28], socket.inet_ntoa(data[28:32]), to=data[22:28]))

    async def tell(self, address):
        for _ in range(ROUNDS):
            for wire, own in self.sockets.values():
                for operation in (1, 2):
                    wire.send(frame(operation, own, address, BROADCAST, address, to=BROADCAST))
            await asyncio.sleep(ROUND_S)

    def decide(self):
        wanted = set()
        self.served = {}
        excluded = {node.metadata.name for node in self.nodes.values() if EXCLUDE in node.metadata.labels}
        for key, service in self.services.items():
            shown = service.status.load_balancer.ingress
            if service.spec.type != "LoadBalancer" or len(shown) != 1:
                continue
            ready = {
                address.node_name
                for subset in self.endpoints.get(key, Endpoints()).subsets or ()
                for address in subset.addresses or ()
            }
            if ready and self.node not in excluded:
                self.served[shown[0].ip] = key
            if owner(self.version, service, shown[0].ip, self.members - excluded, ready) == self.node:
                wanted.add(shown[0].ip)
        for address in self.announced.keys() - wanted:
            self.announced.pop(address).cancel()
            say("serviceWithdrawn", ip=address)
        for address in wanted - self.announced.keys():
            self.announced[address] = asyncio.create_task(self.tell(address))
            say("serviceAnnounced", ip=address)

    def metrics(self):
        lines = ["metallb_k8s_client_config_loaded_bool 1"]
        lines += [f'metallb_bgp_session_up{{peer="{each.router}:179"}} {each.up:d}' for each in self.sessions]
        for protocol, addresses in (
            ("layer2", self.announced),
            ("bgp", self.served if self.sessions else ()),
        ):
            lines += [
                f'metallb_speaker_announced{{ip="{ip}",node="{self.node}",'
                f'protocol="{protocol}",service="{self.served[ip]}"}} 1'
                for ip in addresses
            ]
        return "\n".join(lines) + "\n"

    def apply_change(self, store, change):
        if isinstance(change, Upserted):
            store[change.obj.metadata.key] = change.obj
        elif isinstance(change, Deleted):
            store.pop(change.obj.metadata.key, None)
        self.decide()


def say(event, **fields):
    print(json.dumps({"event": event, **fields}), flush=True)


async def follow_ring(speaker, process):
    """Follow the events of the member."""
    while line := await process.stdout.readline():
        told = json.loads(line)
        if told["kind"] in ("join", "leave") and "member" in told:
            say("Node event", name=told["member"]["name"], kind=told["kind"])
            name = told["member"]["name"]
            (speaker.members.add if told["kind"] == "join" else speaker.members.discard)(name)
            speaker.decide()


async def answer(page, reader, writer):
    await reader.readuntil(b"\r\n\r\n")
    body = page().encode()
    writer.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
    writer.close()


async def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--version", required=True)
    parser.add_argument("--member", required=True, help="the program of tests/interop/memberlist")
    parser.add_argument("--port")
    parser.add_argument("--config")
    parser.add_argument("--log-level")
    parser.add_argument("--ignore-exclude-lb", action="store_true")
    args = parser.parse_args()
    env = os.environ
    version = tuple(map(int, args.version.split(".")))
    speaker = Speaker(env["METALLB_NODE_NAME"], version[:2])
    # With the manifest of the ConfigMap generation, it behaves like that generation in all but the election.
    recent = "METALLB_ML_SECRET_KEY_PATH" in env
    if recent:
        secret = Path(env["METALLB_ML_SECRET_KEY_PATH"], "secretkey").read_bytes()  # noqa: ASYNC240  (once, at the start)
    else:
        secret = env["METALLB_ML_SECRET_KEY"].encode()
    key = (secret + hashlib.sha256().digest())[: 32 if recent else 16]
    if version >= (0, 16, 2):
        key = hashlib.sha256(secret).digest()
    speaker.open()
    async with ApiClient.from_env() as client:
        path = f"/api/v1/namespaces/{client.namespace}/pods"
        pods, _ = await client.list(path, Pod, label_selector=env["METALLB_ML_LABELS"])
        process = await asyncio.create_subprocess_exec(
            *(args.member, "-plain", "-name", speaker.node, "-bind", env["METALLB_ML_BIND_ADDR"]),
            *("-key", key.hex()),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            start_new_session=True,
        )
        ended = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, ended.set)
        tasks = [asyncio.create_task(follow_ring(speaker, process))]
        others = " ".join(pod.status.pod_ip for pod in pods if pod.status.pod_ip)
        process.stdin.write(f"join {others}\n".encode())
        for kind, what, store in (
            ("services", Service, speaker.services),
            ("endpoints", Endpoints, speaker.endpoints),
            *([("nodes", Node, speaker.nodes)] if recent and not args.ignore_exclude_lb else []),
        ):
            reflector = Reflector(client, f"/api/v1/{kind}", what, rng=random.Random())
            tasks.append(asyncio.create_task(reflector.run(partial(speaker.apply_change, store))))
        if recent:
            peers, _ = await client.list(
                f"/apis/metallb.io/v1beta2/namespaces/{client.namespace}/bgppeers", dict
            )
            specs = [each["spec"] for each in peers if not each["spec"].get("nodeSelectors")]
            speaker.sessions = [Session(spec, lambda: set(speaker.served)) for spec in specs]
            tasks += [asyncio.create_task(each.run()) for each in speaker.sessions]
        if speaker.version >= (0, 16):
            await asyncio.start_server(partial(answer, str), "127.0.0.1", HEALTH_PORT)
        elif recent:
            await asyncio.start_server(partial(answer, speaker.metrics), env["METALLB_HOST"], int(args.port))
        await ended.wait()
        # It goes on answering until it is gone, as MetalLB does.
        process.stdin.write(b"leave\n")
        await asyncio.wait(tasks[:1], timeout=LEAVE_S)
        process.kill()
        os._exit(0)


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
