"""The reading of routes and rp_filter, against the kernel. Each case needs namespaces of its own."""

import random
import subprocess
from ipaddress import ip_network

from announcer.host.notices import ROUTING, Notices
from announcer.layer2.process.routetable import MAX_ROUTES
from announcer.layer2.segment.ports import PortState
from announcer.layer2.segment.routing import Route
from announcer.relay.segments import listing
from tests.generated_nodes import REMOTE, SUBNETS, TABLES, generate
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import Host, wait
from tests.seed import chosen_seed

CASES = Cases()
PODS = {f"198.19.0.{number}": table for number, table in enumerate(TABLES, 2)}


def host_with(filters: dict[str, int]) -> Host:
    host = Host()
    host.sysctl("ipv4/conf/all/rp_filter", 0)
    for name, value in filters.items():
        host.ip(f"link add {name} up type veth peer name veth-{name}", f"link set veth-{name} up")
        host.sysctl(f"ipv4/conf/{name}/rp_filter", value)
    return host


def filtered(host: Host) -> set[str]:
    with host.entered():
        return {name for name, state in listing().assessed[4].unusable.items() if state is PortState.FILTERED}


def accepts(host: Host, name: str) -> bool:
    """Whether the filter passes some client's packet to one of the Pods. Each Pod's replies use another table."""
    clients = [*(each[99] for each in (*SUBNETS[4], REMOTE[4])), "198.18.200.1"]
    lines = "".join(f"route get {pod} from {each} iif {name}\n" for each in clients for pod in PODS)
    with host.entered():
        asked = subprocess.run(
            ["ip", "-force", "-batch", "-"], input=lines.encode(), capture_output=True, check=False
        )
    return bool(asked.stdout)


def command(route: Route) -> str:
    via = "" if route.on_link else "via 198.19.1.1 onlink"
    hops = " ".join(f"nexthop {via} dev eth{each}" for each in route.interfaces)
    return f"route append {ip_network(route.destination)} metric {route.metric} table {route.table} {hops}"


@CASES.add
def only_ports_that_the_kernel_filters_are_skipped():
    first = chosen_seed()
    for seed in range(first, first + 100):
        print(f"VIPRING_SEED={seed}")
        node = generate(random.Random(seed), 4)
        host = host_with({**node.filters, "cni0": 0})
        views = (*node.up, *node.down)
        host.ip(
            "address add 198.19.0.1/24 dev cni0",
            *(f"address add {own} dev {view.name} noprefixroute" for view in views for own in view.addresses),
            *map(command, node.routes),
            *(f"rule add from {pod} lookup {table}" for pod, table in PODS.items()),
        )
        dropping = {view.name for view in views if not accepts(host, view.name)}
        assert (
            dropping & {view.name for view in views if len(view.addresses) == 1} <= filtered(host) <= dropping
        )


@CASES.add
def any_sign_of_a_way_keeps_a_port():
    for lines in (
        ["route add default via 198.18.0.1 dev eth1 onlink table 1000"],
        ["route add default nexthop dev eth0 nexthop dev eth1"],
        ["link add cilium_host type veth peer name cilium_net"],
        [f"route add 198.19.{each >> 8}.{each & 255} dev eth0" for each in range(2 * MAX_ROUTES)],
    ):
        host = host_with({"eth0": 0, "eth1": 2})
        host.ip("address add 198.18.9.1/24 dev eth0")
        assert filtered(host) == {"eth1"}
        host.ip(*lines)
        assert not filtered(host), lines[0]


@CASES.add
def a_late_on_link_route_makes_a_segment():
    host = host_with({"eth0": 0})
    host.ip("address add 2001:2::b/128 dev eth0", "route add 2001:2::/56 via fe80::1 dev eth0")
    with host.entered():
        before = listing()
        assert (before.segments, before.routes_have_changed()) == ([], False)
        host.ip("route add 2001:2::/64 dev eth0 proto ra")
        assert before.routes_have_changed()
        assert [str(each.address) for each in listing().segments] == ["2001:2::b/64"]


@CASES.add
def a_change_of_routes_or_filters_is_noticed():
    host = host_with({"eth0": 0})
    notices = Notices(ROUTING)
    host.sysctl("ipv6/conf/all/disable_ipv6", 1)
    with host.entered():
        wait("the end of the links' own notices", lambda: not notices.take())
        # The larger number overflows the socket's buffer.
        for count in (200, 1):
            host.ip(*(f"route add 198.19.{count}.{each} dev eth0" for each in range(count)))
            assert notices.take()
            wait("silence", lambda: not notices.take())
        host.sysctl("ipv4/conf/eth0/rp_filter", 1)
        assert notices.take()


if __name__ == "__main__":
    CASES.main()
