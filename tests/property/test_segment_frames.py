"""Whatever ARP frames come in: the core takes them without an error, and does not answer a flood with a flood."""

from hypothesis import given, settings
from hypothesis import strategies as st

from announcer.layer2.messages import Locate, Members, Renew
from announcer.layer2.wire import arp, echo
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, Signer, name_hash
from tests.unit.announcer.bench import ASKER, HOME, OTHER, VIP, owner

MEMBER = bytes([198, 18, 0, 12])
PLAIN = bytes([198, 18, 0, 13])
MACS = (ASKER, HOME.mac, b"\x02" * 6, b"\x04" * 6, arp.BROADCAST)
ADDRESSES = (VIP, OTHER, MEMBER, PLAIN, bytes(4), echo.sender(bytes(8)), bytes([169, 254, 1, 0]))
FRAMES = st.builds(
    Said,
    st.sampled_from((arp.BROADCAST, HOME.mac)),
    st.sampled_from(MACS),
    st.sampled_from((arp.REQUEST, arp.REPLY)),
    st.sampled_from(MACS),
    st.sampled_from(ADDRESSES),
    st.sampled_from((bytes(6), arp.BROADCAST)),
    st.sampled_from(ADDRESSES),
)
SIGNERS = (None, Signer("n2", (b"key",)), Signer("n2", (b"another",)))
STEPS = 100
STEP_S = 0.1


@settings(max_examples=60, deadline=None)
@given(st.lists(st.tuples(FRAMES, st.sampled_from(SIGNERS), st.sampled_from(Kind)), max_size=30))
def test_no_frames_raise_or_multiply(
    said: list[tuple[Said, Signer | None, Kind]],
) -> None:
    bench = owner()
    core = bench.core
    core.receive_command(Locate(0, bench.now, False, (("n2", MEMBER),)), now=bench.now)
    core.receive_command(Locate(0, bench.now, True, (("m1", PLAIN),)), now=bench.now)
    core.receive_command(Members(0, bench.now, True, (name_hash("n2"),)), now=bench.now)
    core.take_control_frames()
    bench.sent.clear()
    broadcasts = 0
    for _ in range(STEPS):
        for frame, signer, kind in said:
            bench.say(arp.encode(frame) if signer is None else signer.sign(frame, kind))
        core.receive_command(Renew(0, bench.now), now=bench.now)
        bench.step(STEP_S)
        broadcasts += sum(data[:6] == arp.BROADCAST for _, data in core.take_control_frames())
    # In ten seconds: hellos to a member that is sought, questions for two addresses,
    # and what two owners tell each other.
    assert broadcasts + len(bench.sent) < STEPS * 4
