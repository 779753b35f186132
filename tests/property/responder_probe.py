"""What a responder does on given interfaces.

As a program, it runs on a release's code, with pickles as input and output.
"""

import pickle
import sys

from announcer.layer2.messages import Add, Confine, Introduce, Renew
from announcer.layer2.responder import ResponderCore
from announcer.layer2.wire import arp, ndp
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said

CLIENT = bytes.fromhex("0200000000aa")


def observe(history, links, address, named):
    """The names of the interfaces that answer, that announce, and of the home.

    `history` has the successive interfaces.
    """
    wire = arp if address.version == 4 else ndp
    now = 100.0
    core = ResponderCore(entropy=bytes, now=now, wire=wire)
    core.receive_command(Introduce(0, now, "n1", (b"key",)), now=now)
    for views in history:
        core.set_interfaces(views, now=now)
        core.set_links(links, now=now)
    core.receive_command(Confine(0, now, (address.packed,), named), now=now)
    core.receive_command(Add(0, now, (address.packed,)), now=now)
    announcing = set()
    for _ in range(20):
        now += 0.1
        core.observe(now)
        core.receive_command(Renew(0, now), now=now)
        core.handle_timer(now)
        for due, _ in core.take_frames(now):
            announcing.add(due.interface)
            core.frame_sent(due, success=True, now=now)
    names = {view.index: view.name for view in history[-1]}
    request = wire.encode(
        Said(BROADCAST, CLIENT, REQUEST, CLIENT, (address - 1).packed, bytes(6), address.packed)
    )
    replies = {index: core.receive_frame(index, request, now=now) for index in names}
    answering = [index for index, reply in replies.items() if reply]
    home = core._neighbours.selection.home(address.packed)
    return [{names[index] for index in each} for each in (answering, announcing, home)]


if __name__ == "__main__":
    cases = pickle.load(sys.stdin.buffer)
    pickle.dump((arp.__file__, [observe(*case) for case in cases]), sys.stdout.buffer)
