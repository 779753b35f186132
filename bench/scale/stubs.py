"""`python -m bench.scale.stubs`: one process that plays hundreds of speakers, in the ring, on the segment and by HTTP.

The first line of standard input has the `Settings`. Each further line is a command, and each line gets one in reply.

    silence NAME...             these stubs stop answering
    dead NAME,WATCHER,...       the watchers declare a stub dead; several such words may follow
    suspect NAME,WATCHER,...    they only suspect it
    join NAME...                these stubs start as new processes
    refresh                     the pages are read again from the real speaker
"""

import asyncio
import contextlib
import itertools
import os
import resource
import socket
import sys
from typing import Final

import msgspec

from announcer.layer2.segment.hellos import GREETING_GAP_S
from announcer.layer2.segment.membertable import HELLO_S
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import BROADCAST, REPLY, REQUEST, Said
from bench.scale.stubpages import Pages
from chaos.stage import STATUS_PORT
from gossip.config import SwimConfig
from gossip.fastlane.flooding import FLOOD_ABOVE
from gossip.meta import Meta
from gossip.partners import PARTNERS
from gossip.wire.keyring import Keyring, derive_key, hashed_key
from gossip.wire.messages import Ack, Alive, Dead, IndirectPing, NodeState, Ping, Suspect, encode
from gossip.wire.packet import PacketCodec
from gossip.wire.stream import PushPull, StreamReader, encode_push_pull, frame

_CONFIG: Final = SwimConfig.lan()
_REPEATS_S: Final = (0.1, 0.4, 1.0)
"""Members repeat their news three times within a second."""
_ETH_P_ARP: Final = 0x0806


class Settings(msgspec.Struct, frozen=True):
    addresses: dict[str, str]
    absent: str
    """The stub that is no member yet."""
    secret: str
    version: str
    speaker_url: str
    port: int = 7946


def _key(settings: Settings) -> bytes:
    """The key with which speakers of the imitated version sign."""
    secret = settings.secret.encode()
    return derive_key(secret) if settings.version == "0.11.0" else hashed_key(secret)


class Members:
    """The stubs in the ring. They answer pings and state exchanges, and pass the real members' news on."""

    def __init__(self, settings: Settings) -> None:
        self.silent = {settings.absent}
        self._settings = settings
        self._floods = len(settings.addresses) > FLOOD_ABOVE
        self._keys = Keyring([_key(settings)])
        self._codec = PacketCodec(_CONFIG, self._keys, os.urandom)
        self._stubs = {name: self._started(name, 1) for name in settings.addresses}
        self._real: dict[str, Alive] = {}
        self._declared: set[tuple[str, int]] = set()
        self._sockets = {name: socket.socket(type=socket.SOCK_DGRAM) for name in settings.addresses}
        for name, each in self._sockets.items():
            each.bind((settings.addresses[name], settings.port))
            asyncio.get_running_loop().add_reader(each, self._receive, name)

    def _started(self, name: str, incarnation: int) -> Alive:
        meta = Meta(
            software="vipring",
            version=self._settings.version,
            instance=os.urandom(8),
            order="current",
            ignores_label=True,
            lost=(),
            relays=(),
            kube_proxy=(4,),
        )
        address = socket.inet_aton(self._settings.addresses[name])
        return Alive(
            incarnation, name, address, self._settings.port, meta.encode(), _CONFIG.versions.encode()
        )

    def _receive(self, name: str) -> None:
        data, source = self._sockets[name].recvfrom(65536)
        for message in () if name in self.silent else self._codec.unpack(data).messages:
            if isinstance(message, Ping | IndirectPing) and message.node not in self.silent:
                self._sockets[name].sendto(self._codec.pack([encode(Ack(message.seq))], crc=False), source)
            elif isinstance(message, Alive):
                self._learn(name, message)
            elif isinstance(message, Suspect | Dead) and message.node in self._stubs:
                if self._floods and isinstance(message, Dead) and self._is_at(message.accuser, source[0]):
                    # This acknowledges a declaration, as a partner does that forwards it.
                    self._sockets[name].sendto(self._codec.pack([encode(message)], crc=False), source)
                self._handle_accusation(name, message)

    def _is_at(self, name: str, address: str) -> bool:
        return name in self._real and self._real[name].addr == socket.inet_aton(address)

    def _learn(self, receiver: str, news: Alive) -> None:
        known = self._real.get(news.node)
        if news.node not in self._stubs and (known is None or news.incarnation > known.incarnation):
            self._real[news.node] = news
            self._send(receiver, news)

    def _handle_accusation(self, receiver: str, news: Suspect | Dead) -> None:
        """Refute the accusation of a live stub, and pass the death of a silent one on."""
        name = news.node
        known = self._stubs[news.node]
        if name not in self.silent and news.incarnation >= known.incarnation:
            self._stubs[name] = msgspec.structs.replace(known, incarnation=news.incarnation + 1)
            self._announce(name, self._stubs[name])
        elif isinstance(news, Dead) and (name, news.incarnation) not in self._declared:
            self._declared.add((name, news.incarnation))
            self._send(receiver, news)

    def _send(self, sender: str, message: Alive | Suspect | Dead) -> None:
        packet = self._codec.pack([encode(message)], crc=False)
        for member in self._real.values():
            self._sockets[sender].sendto(packet, (socket.inet_ntoa(member.addr), member.port))

    def _announce(self, sender: str, message: Alive | Suspect | Dead) -> None:
        self._send(sender, message)
        for delay in _REPEATS_S:
            asyncio.get_running_loop().call_later(delay, self._send, sender, message)

    def accuse(self, kind: type[Suspect | Dead], name: str, *watchers: str) -> None:
        if kind is Dead and self._floods:
            # It arrives from forwarders, as often as from a member's partners. The speakers must forward it too.
            others = (each for each in self._stubs if each not in self.silent and each not in watchers)
            for sender in itertools.islice(others, PARTNERS):
                self._send(sender, Dead(self._stubs[name].incarnation, name, watchers[0], fast=True))
        for watcher in watchers[:2]:
            self._announce(watcher, kind(self._stubs[name].incarnation, name, watcher, fast=True))

    def join(self, name: str) -> None:
        self.silent.discard(name)
        self._stubs[name] = self._started(name, self._stubs[name].incarnation + 1)
        self._announce(name, self._stubs[name])

    async def exchange(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer one state exchange."""
        stream = StreamReader(_CONFIG, self._keys)
        message = None
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while message is None and (data := await reader.read(1 << 20)):
                message = stream.feed(data)
            if not isinstance(message, PushPull):
                return
            living = [each for each in self._stubs.values() if each.node not in self.silent]
            for one in message.states:
                self._learn(
                    living[0].node, Alive(one.incarnation, one.name, one.addr, one.port, one.meta, one.vsn)
                )
            states = [
                NodeState(one.node, one.addr, one.port, one.meta, one.incarnation, 0, one.vsn)
                for one in (*living, *self._real.values())
            ]
            writer.write(frame(encode_push_pull(states, join=False), self._keys, os.urandom, 2))
            await writer.drain()


class Responders:
    """The stubs on the segment.

    They send hellos, greet on request, and answer signed probes for their own addresses.
    """

    def __init__(self, settings: Settings, members: Members, wire: socket.socket) -> None:
        key = signed.claim_key(_key(settings))
        self._silent = members.silent
        self._signers = {name: signed.Signer(name, [key]) for name in settings.addresses}
        self._addresses = {name: socket.inet_aton(address) for name, address in settings.addresses.items()}
        self._names = {address: name for name, address in self._addresses.items()}
        self._wire = wire
        self._mac = wire.getsockname()[4]

    def send_hello(self, name: str, to: bytes = BROADCAST, flags: int = 0) -> None:
        if name not in self._silent:
            said = Said(
                to, self._mac, REQUEST, self._mac, self._addresses[name], bytes(6), self._addresses[name]
            )
            self._wire.send(self._signers[name].sign(said, signed.Kind.HELLO, flags=flags))

    def receive(self) -> None:
        data = self._wire.recv(128)
        heard = arp.parse(data)
        trailer = signed.read(arp.trailer(data))
        if trailer is None or not isinstance(heard, Said):
            return
        asked = self._names.get(heard.target_ip)
        if trailer.kind is signed.Kind.HELLO and trailer.flags & signed.FLAG_GO:
            for place, name in enumerate(self._signers):
                asyncio.get_running_loop().call_later(
                    place * GREETING_GAP_S, self.send_hello, name, heard.source
                )
        elif trailer.kind is signed.Kind.QUESTION and asked and asked not in self._silent:
            said = Said(
                heard.source, self._mac, REPLY, self._mac, heard.target_ip, heard.source, heard.sender_ip
            )
            self._wire.send(self._signers[asked].sign(said, signed.Kind.ANSWER, nonce=trailer.proof))

    async def send_hellos(self) -> None:
        loop = asyncio.get_running_loop()
        due = loop.time()
        for name in itertools.cycle(self._signers):
            due += HELLO_S / len(self._signers)
            await asyncio.sleep(due - loop.time())
            self.send_hello(name)


async def _obey(line: str, members: Members, responders: Responders, pages: Pages) -> None:
    match line.split():
        case ["silence", *names]:
            members.silent.update(names)
        case ["dead" | "suspect" as verb, *words]:
            for word in words:
                members.accuse(Dead if verb == "dead" else Suspect, *word.split(","))
        case ["join", *names]:
            members.silent.difference_update(names)
            for name in names:
                responders.send_hello(name, flags=signed.FLAG_GO | signed.FLAG_STARTING)
            # A speaker's responder starts before its ring member does.
            await asyncio.sleep(0.1)
            for name in names:
                members.join(name)
        case ["refresh"]:
            await pages.refresh()


async def _serve(settings: Settings) -> None:
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    wire.bind(("eth0", _ETH_P_ARP))
    members = Members(settings)
    pages = Pages(settings.addresses, settings.speaker_url)
    responders = Responders(settings, members, wire)
    asyncio.get_running_loop().add_reader(wire, responders.receive)
    await asyncio.start_server(members.exchange, "0.0.0.0", settings.port)
    await asyncio.start_server(pages.serve, "0.0.0.0", STATUS_PORT, backlog=1024)
    async with asyncio.TaskGroup() as tasks:
        hellos = tasks.create_task(responders.send_hellos())
        print("ready", flush=True)
        while line := await asyncio.to_thread(sys.stdin.readline):
            await _obey(line, members, responders, pages)
            print("done", flush=True)
        hellos.cancel()


if __name__ == "__main__":
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    asyncio.run(_serve(msgspec.json.decode(sys.stdin.readline(), type=Settings)))
