"""The BGP routers of a lab: which program each one is, and whom it talks to."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from chaos.lab.plan import DATA_NETWORK, FAR_NETWORK, NODE_ASN, ROUTER_ASN, RouterKind, RouterPlan
from chaos.lab.routers.bird import Bird
from chaos.lab.routers.config import DEFAULT_BFD, BgpNeighbour, RouterConfig
from chaos.lab.routers.frr import Frr
from chaos.lab.routers.router import Router

_PROGRAMS: Mapping[RouterKind, type[Router]] = {"frr": Frr, "bird": Bird}


def make_router(plan: RouterPlan, enter: Sequence[str], directory: Path) -> Router:
    """A router that waits for all nodes, with BFD for those that speak it. `reconfigure` has it do anything else."""
    nodes = BgpNeighbour(
        address=str(DATA_NETWORK),
        asn=NODE_ASN,
        bfd=DEFAULT_BFD,
        shutdown_filter=False,
        extended_next_hop=False,
    )
    config = RouterConfig(
        asn=ROUTER_ASN, router_id=str(plan.address), neighbours=(nodes,), networks=(str(FAR_NETWORK),)
    )
    return _PROGRAMS[plan.kind](config, enter=enter, directory=directory)
