"""A secret's key in two sizes: whom a member speaks to in which."""

from collections.abc import Sequence
from dataclasses import replace

import anyio
import msgspec
import pytest

from gossip.meta import Meta
from gossip.outputs import CloseStream, ExchangeEnded, OpenStream, Output, PeerRejected, SendDatagram
from gossip.shell import Ring
from gossip.wire.address import Endpoint
from gossip.wire.keyring import ForeignKey, Keyring, derive_key, hashed_key
from gossip.wire.messages import Ack, Alive, ErrorReply, PacketMessage, Ping, encode
from gossip.wire.packet import PacketCodec
from gossip.wire.peerkeys import PeerKeys
from gossip.wire.sealing import unseal
from gossip.wire.stream import encode_push_pull, frame
from tests.unit.gossip.helpers import PORT, Bench, alive, entropy, of, state
from tests.unit.gossip.loopback import FAST, knows

LONG = derive_key(b"secret", 32)
SHORT = derive_key(b"secret", 16)
BOTH = Keyring([LONG], incoming=[SHORT])
HASHED = hashed_key(b"secret")
ALL = Keyring([HASHED], incoming=[ForeignKey(LONG), ForeignKey(SHORT)])
OURS = Meta(software="vipring", version="1").encode()
OTHER = Endpoint("198.18.0.50", PORT)


def bench(**given: bytes) -> Bench:
    return Bench(keyring=BOTH, **given)


def hear(bench: Bench, key: bytes, *messages: PacketMessage, source: Endpoint = OTHER) -> list[Output]:
    """Let another member say something in its one key."""
    codec = PacketCodec(bench.config, Keyring([key]), entropy)
    return bench.hear_bytes(codec.pack([encode(one) for one in messages], crc=False), source)


def read(outputs: Sequence[Output], key: bytes, to: Endpoint = OTHER) -> list[PacketMessage]:
    """What a member with this one key can read of it."""
    codec = PacketCodec(Bench().config, Keyring([key]), entropy)
    sent = [output.data for output in of(SendDatagram, outputs) if output.to == to]
    return [message for data in sent for message in codec.unpack(data).messages]


def test_who_was_heard_is_answered_once_in_its_key() -> None:
    member = bench()
    for key, other in ((SHORT, LONG), (LONG, SHORT), (SHORT, LONG)):
        answers = hear(member, key, Ping(7, "me"))
        assert read(answers, key)[0] == Ack(7)
        assert read(answers, other) == []


def test_who_was_never_heard_is_pinged_in_both() -> None:
    member = bench()
    told = hear(member, LONG, alive("b", 60), source=OTHER)
    told += member.wait(1.1)
    to = Endpoint("198.18.0.60", PORT)
    for key in (LONG, SHORT):
        assert any(isinstance(message, Ping) for message in read(told, key, to))
    answers = hear(member, SHORT, Ping(1, "me"), source=to)
    assert read(answers, SHORT, to)
    assert read(answers, LONG, to) == []


def test_one_of_ours_is_spoken_to_in_the_key_that_told_of_it() -> None:
    member = bench(meta=OURS)
    told = hear(member, SHORT, alive("b", 60, meta=OURS), source=OTHER)
    told += member.wait(0.3)
    to = Endpoint("198.18.0.60", PORT)
    assert read(told, SHORT, to)
    assert read(told, LONG, to) == []


def test_who_is_told_of_in_an_exchange_of_state_is_spoken_to_in_its_key() -> None:
    member = bench(meta=OURS)
    hear(member, LONG, Ping(1, "me"), source=Endpoint("198.18.0.51", PORT))
    number = member.node.accept_stream(source=Endpoint(OTHER.host, 40_001), now=member.now)
    assert number is not None
    told = msgspec.structs.replace(state("b", 60), meta=OURS)
    asked = frame(encode_push_pull([told], join=True), Keyring([SHORT]), entropy, 2)
    member.node.receive_stream(number, asked, now=member.now)
    member.node.take_outputs()
    said = member.wait(0.3)
    to = Endpoint("198.18.0.60", PORT)
    assert read(said, SHORT, to)
    assert read(said, LONG, to) == []


def test_who_falls_silent_may_run_another_program() -> None:
    keys = PeerKeys(BOTH, most=8)
    keys.record_key(OTHER, LONG)
    assert [keys.take_keys_for(OTHER, ping=False) for _ in range(9)] == [(LONG,)] * 9
    assert [keys.take_keys_for(OTHER, ping=True) for _ in range(5)] == [(LONG,)] * 3 + [(LONG, SHORT)] * 2
    assert keys.take_keys_for(OTHER, ping=False) == (LONG, SHORT)
    keys.record_key(OTHER, SHORT)
    assert keys.take_keys_for(OTHER, ping=True) == (SHORT,)
    keys.record_key(Endpoint("198.18.0.51", PORT), LONG)
    keys.guess_key(OTHER, ours=False)
    assert keys.take_keys_for(OTHER, ping=True) == (LONG, SHORT)


def test_after_a_change_of_the_secret_the_size_stays() -> None:
    keys = PeerKeys(BOTH, most=8)
    keys.record_key(OTHER, SHORT)
    later = [derive_key(b"later", 32), derive_key(b"later", 16)]
    keys.set_keyring(Keyring([LONG], incoming=[SHORT, *later]))
    assert keys.take_keys_for(OTHER, ping=True) == (SHORT,)
    assert keys.take_keys_for(Endpoint("198.18.0.51", PORT), ping=True) == (LONG, SHORT)
    keys.set_keyring(Keyring([later[0], LONG, SHORT], incoming=[later[1]]))
    assert keys.take_keys_for(OTHER, ping=True) == (later[1],)
    keys.record_key(OTHER, SHORT)
    assert keys.take_keys_for(OTHER, ping=True) == (later[1],)


def test_foreign_keys_are_tried_in_packets_only_for_a_plain_member() -> None:
    keys = PeerKeys(ALL, most=8)
    assert keys.take_keys_for(OTHER, ping=True) == (HASHED,)
    assert keys.stream_keys(OTHER) == [HASHED, LONG, SHORT]
    keys.guess_key(OTHER, ours=False)
    assert keys.take_keys_for(OTHER, ping=True) == (LONG, SHORT, HASHED)
    keys.record_key(OTHER, SHORT)
    assert keys.take_keys_for(OTHER, ping=True) == (SHORT,)
    keys.guess_key(OTHER, ours=True)
    assert [keys.take_keys_for(OTHER, ping=True) for _ in range(4)] == [(SHORT,)] * 2 + [(HASHED,)] * 2


def test_a_plain_member_may_have_started_with_the_later_secret() -> None:
    later = hashed_key(b"later")
    keys = PeerKeys(Keyring([HASHED], incoming=[ForeignKey(later)]), most=8)
    keys.guess_key(OTHER, ours=False)
    assert keys.take_keys_for(OTHER, ping=True) == (later, HASHED)


def test_peers_are_bounded_and_one_key_needs_no_memory() -> None:
    keys = PeerKeys(BOTH, most=8)
    for number in range(20):
        keys.record_key(Endpoint(f"198.18.1.{number}", PORT), SHORT)
    assert len(keys) == 8
    for _ in range(5):
        keys.take_keys_for(Endpoint("198.18.1.0", PORT), ping=True)
    keys.record_key(OTHER, SHORT)
    assert (len(keys), keys.last(OTHER)) == (8, SHORT)
    alone = PeerKeys(Keyring([LONG]), most=8)
    alone.record_key(OTHER, LONG)
    assert len(alone) == 0
    assert alone.take_keys_for(OTHER, ping=True) == (LONG,)


def opened(output: OpenStream, key: bytes) -> bool:
    """Whether a member with this one key can read a stream."""
    return Keyring([key]).decrypt(output.data[18:], output.data[6:18], output.data[:5]) is not None


def test_a_join_is_said_again_in_the_other_key() -> None:
    for refusal in (b"", frame(encode(ErrorReply("no key")), Keyring([SHORT]), entropy, 2)):
        member = bench()
        (number,) = member.node.join([OTHER], now=member.now)
        (first,) = of(OpenStream, member.node.take_outputs())
        assert opened(first, LONG)
        member.node.stream_progressed(number, now=member.now)
        if refusal:
            member.node.receive_stream(number, refusal, now=member.now)
        else:
            member.node.stream_ended(number, error=None, now=member.now)
        outputs = member.node.take_outputs()
        assert not of(PeerRejected, outputs)
        assert not of(ExchangeEnded, outputs)
        (second,) = of(OpenStream, outputs)
        assert opened(second, SHORT)
        table = frame(encode_push_pull([state("b", 50)], join=True), Keyring([SHORT]), entropy, 2)
        member.node.stream_progressed(second.stream, now=member.now)
        member.node.receive_stream(second.stream, table, now=member.now)
        (ended,) = of(ExchangeEnded, member.node.take_outputs())
        assert (ended.stream, ended.error) == (number, None)
        assert "b" in member.node.members()
        member.node.join([OTHER], now=member.now)
        (known,) = of(OpenStream, member.node.take_outputs())
        assert opened(known, SHORT)


def test_a_peer_that_refuses_both_or_is_not_there_is_told_once() -> None:
    member = bench()
    (number,) = member.node.join([OTHER], now=member.now)
    member.node.stream_ended(number, error="Connection refused", now=member.now)
    (ended,) = of(ExchangeEnded, member.node.take_outputs())
    assert ended.error == "Connection refused"
    (number,) = member.node.join([OTHER], now=member.now)
    for _ in range(2):
        (dialled,) = of(OpenStream, member.node.take_outputs())
        member.node.stream_progressed(dialled.stream, now=member.now)
        member.node.stream_ended(dialled.stream, error=None, now=member.now)
    (ended,) = of(ExchangeEnded, member.node.take_outputs())
    assert (ended.stream, ended.error) == (number, "ended after 0 bytes")


def test_a_stream_begun_anew_can_be_abandoned() -> None:
    member = bench()
    hear(member, LONG, alive("b", 50))
    hear(member, LONG, Ping(1, "me"))
    tcp = None
    while tcp is None:
        streams = of(OpenStream, member.wait(0.1))
        tcp = next((one for one in streams if one.purpose == "ping"), None)
    member.node.stream_progressed(tcp.stream, now=member.now)
    member.node.stream_ended(tcp.stream, error=None, now=member.now)
    (again,) = of(OpenStream, member.node.take_outputs())
    assert (again.purpose, opened(again, SHORT)) == ("ping", True)
    ended = member.wait(2.0)
    assert CloseStream(again.stream) in ended


def test_who_connects_in_a_key_is_spoken_to_in_it() -> None:
    member = bench()
    number = member.node.accept_stream(source=Endpoint(OTHER.host, 40_001), now=member.now)
    assert number is not None
    asked = frame(encode_push_pull([state("b", 50)], join=True), Keyring([SHORT]), entropy, 2)
    member.node.receive_stream(number, asked, now=member.now)
    member.node.take_outputs()
    said = member.wait(0.3)
    assert read(said, LONG) == []
    assert [message.node for message in read(said, SHORT) if isinstance(message, Alive)]


def test_the_likely_key_is_tried_first_and_the_others_after_it() -> None:
    sealed = b"\x01" + bytes(12) + Keyring([SHORT]).encrypt(b"text", bytes(12), b"")
    for likely in (None, LONG, SHORT, b"unknown"):
        assert unseal(sealed, BOTH, likely=likely).key == SHORT


@pytest.mark.alone
@pytest.mark.system
@pytest.mark.anyio
async def test_members_with_one_key_each_are_one_ring_through_ours() -> None:
    config = replace(FAST, indirect_checks=3, probe_interval_s=0.5, probe_timeout_s=0.2)

    def member(name: str, keyring: Keyring) -> Ring:
        return Ring(
            name=name, bind=("127.0.0.1", 0), advertise=None, keyring=keyring, config=config, meta=b""
        )

    async with (
        member("a", ALL) as a,
        member("b", Keyring([HASHED], incoming=[ForeignKey(SHORT), ForeignKey(LONG)])) as b,
        member("hashed", Keyring([HASHED])) as hashed,
        member("short", Keyring([SHORT])) as short,
        member("long", Keyring([LONG])) as long,
    ):
        rings = (a, b, hashed, short, long)
        assert (await a.join([hashed.endpoint])).contacted
        assert (await a.join([short.endpoint])).contacted
        assert (await long.join([b.endpoint])).contacted
        assert (await b.join([a.endpoint])).contacted
        for ring in rings:
            await knows(ring, "a", "b", "hashed", "long", "short")
        goals = [(ring, ring.counters.probes + 6) for ring in rings]
        with anyio.fail_after(60):
            while any(ring.counters.probes < goal for ring, goal in goals):  # noqa: ASYNC110  (counters tell nobody)
                await anyio.sleep(0.01)
        assert [ring.counters.deaths for ring in rings] == [0] * 5
        assert all(view.state.present for ring in rings for view in ring.members().values())
