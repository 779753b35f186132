"""What a flood of bare ACKs at a Service's address costs.

`python -m chaos.relay.flood` measures it beside --relay=off.
"""

import argparse
import sys
from dataclasses import replace
from typing import NamedTuple

import anyio

from chaos.errors import ChaosError
from chaos.instruments import ackflood, backend
from chaos.lab.errors import LabError
from chaos.lab.network.switch import SWITCH
from chaos.relay.site import CLUSTER, PORT_SHIFT, WITHIN_S, Site, Variant, running_site
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.stage import until
from cluster.errors import ClusterError
from vipring import manifests


class Cost(NamedTuple):
    """For one ACK: the packets that all nodes send on the segment, and the processor time of all kernels."""

    packets: float
    seconds: float


async def flood(site: Site) -> Cost:
    """Send one flood. Raises ChaosError."""
    # No other client uses the port at this time, so no ACK can meet a real connection.
    target = site.addresses[CLUSTER], str(PORT_SHIFT + backend.BULK_PORT)
    before = await _sent_by_nodes(site)
    code, output = await site.lab.run(
        site.client.name, [sys.executable, "-I", "-S", ackflood.__file__, *target]
    )
    if code != 0:
        raise ChaosError(f"the flood failed: {output.strip()}")
    return Cost((await _sent_by_nodes(site) - before) / len(ackflood.PORTS), float(output))


async def _sent_by_nodes(site: Site) -> int:
    _, table = await site.lab.run(SWITCH, ["cat", "/proc/net/dev"])
    ports = {node.data_port for node in site.lab.plan.nodes}
    rows = (line.replace(":", " ").split() for line in table.splitlines())
    return sum(int(row[2]) for row in rows if row[0] in ports)


async def _forgotten(site: Site) -> None:
    """An ACK for which conntrack still has an entry is not relayed."""

    async def few_entries() -> bool:
        count = ["cat", "/proc/sys/net/netfilter/nf_conntrack_count"]
        return sum([int((await site.lab.run(node, count))[1]) for node in site.up]) < len(ackflood.PORTS) / 10

    await until("conntrack keeps the last flood's entries", few_entries, WITHIN_S)


async def costs(variant: Variant) -> tuple[Cost, Cost]:
    """The cost with the relay, and in the same lab with --relay=off. Raises ChaosError, LabError or ClusterError."""
    async with running_site(variant) as site:
        relayed = await flood(site)
        await site.lab.apply(manifests.documents(replace(variant, relay="off").manifest))
        await speakers_rolled(site.stage)
        await site.settled()
        await _forgotten(site)
        direct = await flood(site)
        return relayed, direct


def main() -> int:
    """Print both costs."""
    parser = argparse.ArgumentParser(prog="python -m chaos.relay.flood", description=__doc__)
    parser.add_argument("--announce", choices=["layer2", "bgp"], default="layer2")
    parser.add_argument("--nodes", type=int, choices=range(3, 10), default=4, metavar="N")
    args = parser.parse_args()
    print("starting a lab; this takes about a minute", file=sys.stderr)
    try:
        found = anyio.run(costs, Variant(announce=args.announce, nodes=args.nodes))
    except (ChaosError, LabError, ClusterError) as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    for relay, cost in zip(("auto", "off"), found, strict=True):
        print(f"--relay={relay}: {cost.packets:.2f} packets and {cost.seconds * 1e6:.1f} µs for each ACK")
    return 0


if __name__ == "__main__":
    sys.exit(main())
