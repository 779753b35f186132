"""Random histories of a cluster for the relay's tests, and their seed."""

from ipaddress import ip_address

from speaker.decide.views import EXCLUDE_LABEL, MAINTENANCE_LABEL
from tests.seed import resolved_seed
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, Kernel, endpoint

SEED = resolved_seed()
VIPS = [ip_address(each) for each in ("198.18.1.1", "198.18.1.2", "2001:2::1:1", "198.19.0.1", "198.19.0.2")]


def change(cluster, rng):
    name = rng.choice(sorted(cluster.machines))
    machine = cluster[name]
    key = rng.choice("abcd")
    match rng.randrange(10):
        case 0 | 1 | 2:
            on = [endpoint(each, ready=rng.random() < 0.7) for each in cluster.machines if rng.random() < 0.6]
            addresses = rng.choice([VIPS[:1], VIPS[1:2], VIPS[1:3], VIPS[3:4], VIPS[4:]])
            cluster.set_service(key, *addresses, on=on, policy=rng.choice(["Cluster", "Cluster", "Local"]))
        case 3 if key in cluster.services:
            cluster.remove_service(key)
        case 4:
            cluster.set_node(name, rng.choice([{}, {EXCLUDE_LABEL: ""}, {MAINTENANCE_LABEL: "true"}]))
        case 5 if name in cluster.nodes and machine.core is None:
            cluster.remove_node(name)
        case 6 if machine.powered:
            cluster.power_off(name)
        # Before its first commit a node may count as still booting, which test_core.py covers.
        case 7 if machine.core is not None and machine.core.complete:
            cluster.stop(name, DEAD)
            machine.kernel = rng.choice([machine.kernel, Kernel()])
        case _ if name not in cluster.nodes:
            cluster.set_node(name)
        case _ if name in cluster.simulated:
            cluster.start(name)
        case _:
            machine.powered = True
            cluster.report(name, ALIVE)
