"""The relay behind a switch that tracks connections and drops invalid packets. It needs the module br_netfilter.

Each case needs namespaces of its own: `python -m tests.lab.support.relay.firewall_cases NAME`.
"""

import os
import re
from collections.abc import Callable

from tests.lab.support.relay import client_cases, relay_cases, search_cases, spread_cases
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import FIREWALL, VERSIONS, Network, readable, wait

CASES = Cases()


def case(play: Callable[[], None]) -> None:
    def behind_firewall() -> None:
        os.environ[FIREWALL] = "1"
        play()

    CASES[play.__name__] = behind_firewall


def counted(net: Network, counter: str) -> int:
    return int(re.search(r"packets (\d+)", net.router.nft(f"list counter inet {counter}"))[1])


@case
def no_download_stalls_after_a_loss_in_its_handshake():
    """The Pod repeats its SYN-ACK while the firewall still awaits the client's ACK.

    A false note then replaces the client's numbers.
    """
    net = client_cases.with_lists()
    _, b = net.nodes
    net.router.nft("""table inet loss { counter answers { }
        chain early { type filter hook prerouting priority -300; iifname client tcp flags & syn == 0 drop; }
        chain late {
            type filter hook postrouting priority 0;
            oifname client tcp flags & syn != 0 counter name answers;
        }
    }""")
    clients = [net.dial(version) for version in VERSIONS for _ in range(40)]
    wait("the repeated SYN-ACKs", lambda: counted(net, "loss answers") >= 2 * len(clients))
    net.router.nft("delete table inet loss")
    for each in clients:
        each.sendall(b"?")
    for _ in clients:
        server = b.listener.accept()[0]
        server.sendall(bytes(1000))
        assert server.recv(1) == b"?"
        server.detach()
    wait("the downloads", lambda: len(readable(clients, 0)) == len(clients))
    assert counted(net, "hypervisor refused") == 0
    assert client_cases.listed(b) == len(clients)


REPEATED = (
    client_cases.idle_clients_of_a_dead_node_get_a_reset_and_no_other_does,
    client_cases.vanished_clients_leave_a_full_list_and_living_ones_stay,
    relay_cases.second_chance,
    relay_cases.second_choice,
    relay_cases.proof,
    relay_cases.dead_nodes_connections_are_reset,
    search_cases.a_search_ends_where_it_began,
    spread_cases.planned_changes_break_nothing,
)
"""Cases of the other modules."""
for each in REPEATED:
    case(each)


if __name__ == "__main__":
    CASES.main()
