"""A speaker that BGPPeers configure, and its links to the routers of a stage."""

import pytest

from tests.interop.bgp.speaker import NODE, Speaker
from tests.interop.bgp.stage import MY_AS, WEB, becomes

both = pytest.mark.parametrize("kind", [pytest.param("frr", marks=pytest.mark.essence), "bird"])


def start(on, **peers):
    """Start a speaker with these BGPPeers."""
    on.speaker = Speaker(on.network.hosts[NODE].enter, on.directory, on.stack)
    configure(on, peers)


def configure(on, peers, **advertised):
    """Give the speaker these BGPPeers, and these further fields of the BGPAdvertisement."""
    advertisement = {"localPref": 150, "communities": ["64512:7", "large:4200000000:1:2"], **advertised}
    resources = {
        "IPAddressPool": {"wan": {"addresses": ["198.19.200.0/21", "2001:2:0:200::/64"]}},
        "BGPAdvertisement": {"all": advertisement},
        "BFDProfile": {"usual": {}},
        "BGPPeer": {name: {"myASN": MY_AS, "connectTime": "1s", **spec} for name, spec in peers.items()},
    }
    on.speaker.say(services=[WEB], resources=resources)


def cable(on, router, here, there):
    """A link `p2p` between the node and a router, with these addresses alone."""
    node = on.network.hosts[NODE]
    other = on.network.hosts[router]
    node.run(
        "ip", "link", "add", "p2p", "type", "veth", "peer", "name", "p2p", "netns", str(other.holder.pid)
    )
    for host, address in ((node, here), (other, there)):
        host.run("ip", "link", "set", "p2p", "addrgenmode", "none")
        host.run("ip", "address", "add", address, "dev", "p2p", "nodad")
        host.run("ip", "link", "set", "p2p", "up")


async def says(on, peer, field, expected):
    await becomes(lambda: on.speaker.peers.get(peer, {}).get(field), expected)
