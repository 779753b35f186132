"""The objects of a cluster with two nodes and one Service."""

from chaos import install

NODES = [
    {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": f"n{number}", "labels": {"rack": str(number)}},
        "status": {"addresses": [{"type": "InternalIP", "address": f"198.18.0.1{number}"}]},
    }
    for number in (1, 2)
]
WEB = install.echo_service("web")
READY = install.echo_slice("web", ["n1"])
CLUSTER = [*NODES, WEB, READY]
