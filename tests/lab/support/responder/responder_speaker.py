"""A process in the place of the speaker: starts the responder first, then does what it reads on stdin.

With the argument 6 it is the one that answers by NDP. Input and output are JSON, one value a line: a list of
addresses in is the whole table, a text the member that this is, an object the networks whose addresses answer ping,
or who else lives in the ring; out come the responder's pid first and then its events as [kind, fields...]. Renews the
lease as the speaker does.
"""

import sys

from announcer.errors import AnnouncerError
from announcer.layer2.process.launch import launch, require_raw_sockets

if __name__ == "__main__":
    try:
        if sys.argv[1:] == ["6"]:
            from announcer.layer2.process.handle import DeferredNdpResponder

            responder = DeferredNdpResponder(["^hidden"])
        else:
            responder = launch(["^hidden"])
        responder.start()
        require_raw_sockets()
    except AnnouncerError as error:
        raise SystemExit(f"error: {error}") from None

    import json
    import os
    import select
    from ipaddress import ip_address, ip_network

    from announcer.layer2.messages import Counters, Exited, InterfacesChanged, ResponderEvent

    def tell(event: ResponderEvent) -> None:
        fields: list[object]
        match event:
            case InterfacesChanged(interfaces):
                fields = [[[view.name, view.mac.hex(":")] for view in interfaces]]
            case Counters(addresses, drops):
                fields = [{str(address): counted for address, counted in addresses.items()}, drops]
            case _:
                fields = list(event)
        print(json.dumps([type(event).__name__, *fields], default=str), flush=True)

    print(json.dumps(responder.pid), flush=True)
    # With a file's own buffer, the second of two lines would wait where select does not see it.
    unfinished = b""
    while True:
        ready, _, _ = select.select([responder.fileno(), sys.stdin.fileno()], [], [], 0.25)
        responder.renew()
        events = responder.take_events()
        for event in events:
            tell(event)
        if any(isinstance(event, Exited) for event in events):
            break
        if sys.stdin.fileno() not in ready:
            continue
        if not (read := os.read(sys.stdin.fileno(), 65536)):
            break
        *lines, unfinished = (unfinished + read).split(b"\n")
        for said in map(json.loads, lines):
            if isinstance(said, str):
                responder.introduce(said, [])
            elif isinstance(said, dict) and "members" in said:
                responder.set_members(said["members"], alive=True)
            elif isinstance(said, dict):
                responder.answer_pings([ip_network(network) for network in said["ping"]])
            else:
                responder.announce([ip_address(address) for address in said])
    responder.close()
