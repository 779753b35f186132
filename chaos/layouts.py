"""Data networks with more than a plain switch and one plain interface for each node. All functions raise LabError."""

from typing import Final, Literal

from chaos.lab import modules
from chaos.lab.lab import Lab
from chaos.lab.network.awkward import run
from chaos.lab.network.switch import SWITCH

type Layout = Literal["spare-port", "open-spare-port", "wifi", "dhcpv6", "firewall"]
"""eth1 without an address, with rp_filter or without. eth1 in the subnet of eth0. A /128 with an on-link route.

With `firewall`, the switch tracks connections and drops invalid packets, as Proxmox's does. That needs br_netfilter.
"""
_FIREWALL: Final = (
    "table inet hypervisor { counter refused { }; "
    "chain guests { type filter hook forward priority 0; ct state invalid counter name refused drop; }; }"
)
WITH_SECOND_PORT: Final = frozenset({"spare-port", "open-spare-port", "wifi"})


def second_port(node: str) -> str:
    """The switch's port for a node's eth1."""
    return f"x-{node}"


async def set_carrier(lab: Lab, port: str, *, up: bool) -> None:
    """Plug the cable of a switch's port in, or pull it."""
    await run(lab, SWITCH, ["ip", "link", "set", port, "up" if up else "down"])


async def arrange(lab: Lab, layout: Layout) -> None:
    """Change the switch, or every node."""
    if layout == "firewall":
        modules.load("br_netfilter")
        hooks = (f"net.bridge.bridge-nf-call-{each}=1" for each in ("iptables", "ip6tables"))
        await run(lab, SWITCH, ["sysctl", "-q", *hooks])
        await run(lab, SWITCH, ["nft", _FIREWALL])
        return
    for node in lab.plan.nodes:
        if layout in WITH_SECOND_PORT:
            port = second_port(node.name)
            namespace = lab.entrance(node.name)[1].removeprefix("--net=")
            pair = f"ip link add {port} up master br-data type veth peer name eth1 netns {namespace}"
            await run(lab, SWITCH, pair.split())
            value = 0 if layout == "open-spare-port" else 2
            commands = [
                f"sysctl -q net.ipv4.conf.eth0.rp_filter=2 net.ipv4.conf.eth1.rp_filter={value}",
                "sysctl -q net.ipv4.conf.eth1.send_redirects=0",
                "ip link set eth1 up",
                *[f"ip address add {node.address + 512}/16 dev eth1 metric 600"] * (layout == "wifi"),
            ]
        else:
            commands = [
                f"ip route add {node.address6}/64 dev eth0 metric 100 proto ra",
                f"ip address del {node.address6}/64 dev eth0",
                f"ip address add {node.address6}/128 dev eth0 nodad",
            ]
        await run(lab, node.name, ["sh", "-ec", "; ".join(commands)])
