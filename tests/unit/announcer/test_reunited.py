"""How the speakers on both sides of a cut learn on the wire that it has ended."""

import pytest

from announcer.layer2.messages import Members
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer.bench import HOME, OTHER, VIP, Bench, owner

N2 = Signer("n2", (b"key",))
N2_MAC = bytes.fromhex("0200000000b2")
N2_ADDRESS = bytes([198, 18, 0, 22])
HELLO = N2.sign(
    Said(arp.BROADCAST, N2_MAC, arp.REQUEST, N2_MAC, N2_ADDRESS, bytes(6), N2_ADDRESS), Kind.HELLO
)


@pytest.fixture
def bench() -> Bench:
    """n1 announces both addresses, and its ring has just given up n2, which it had heard."""
    made = owner()
    made.core.receive_command(Members(0, made.now, alive=True, names=(N2.hash,)), now=made.now)
    made.say(HELLO)
    made.run(10.0)
    made.core.receive_command(Members(0, made.now, alive=False, names=(N2.hash,)), now=made.now)
    made.core.take_control_frames()
    made.sent.clear()
    made.run(1.0)
    assert take_announced(made) == set()
    return made


def take_announced(bench: Bench) -> set[bytes]:
    sent = bench.sent
    bench.sent = []
    return {frame.sender_ip for frame in sent if frame.destination == arp.BROADCAST}


def test_a_hello_of_a_member_that_was_given_up_has_everything_announced_once_more(bench: Bench) -> None:
    bench.say(HELLO)
    bench.run(1.0)
    assert take_announced(bench) == {VIP, OTHER}
    bench.run(10.0)
    bench.sent.clear()
    bench.say(HELLO)
    bench.run(1.0)
    assert take_announced(bench) == set(), "it does not hear our questions"


def test_who_is_answered_by_such_a_member_says_hello_to_all(bench: Bench) -> None:
    questions = [data for _, data in bench.core.take_control_frames() if data[:6] == N2_MAC]
    asked = arp.parse(questions[-1])
    trailer = signed.read(arp.trailer(questions[-1]))
    assert isinstance(asked, Said)
    assert trailer is not None
    answer = Said(HOME.mac, N2_MAC, arp.REPLY, N2_MAC, N2_ADDRESS, HOME.mac, asked.sender_ip)
    bench.say(N2.sign(answer, Kind.ANSWER, to=trailer.name, nonce=trailer.proof))
    trailers = [
        signed.read(arp.trailer(data)) for _, data in bench.core.take_control_frames() if data[0] == 0xFF
    ]
    assert [one.kind for one in trailers if one is not None] == [Kind.HELLO]
    bench.run(1.0)
    assert take_announced(bench) == {VIP, OTHER}
