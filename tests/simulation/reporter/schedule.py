"""A random cluster and a random series of faults, from one seed."""

import random
from http import HTTPStatus

from tests.simulation.reporter.kubernetes import BOOT_S, KINDS, KUBELET_S
from tests.simulation.reporter.world import World


def cluster(seed):
    rng = random.Random(seed)
    size = rng.choice([2, 2, 2, 3, 3, 3, 4, 5, 6, 7, 9])
    nodes = [f"n{number}" for number in range(1, size + 1)]
    world = World(
        seed,
        size,
        reporters=rng.sample(nodes, 2),
        spread_s=rng.choice([0.0, 0.1, 1.5]),
        latency_s=rng.choice([0.01, 0.05, 0.2]),
    )
    kubernetes = world.kubernetes
    for service in range(rng.randint(1, 4)):
        kind = rng.choice(["plain"] * 5 + list(KINDS))
        places = nodes if service == 0 else rng.choices(nodes, k=rng.randint(1, 6))
        pods = [f"app{service}-{number}" for number in range(len(places))]
        for name, node in zip(pods, places, strict=True):
            kubernetes.add_pod(name, node, kind)
        kubernetes.add_service(f"app{service}", pods, publishes=rng.random() < 0.1)
    if rng.random() < 0.3:
        kubernetes.add_service("overlap", sorted(set(rng.choices(sorted(kubernetes.kinds), k=3))))
    if rng.random() < 0.2:
        taken = rng.choice(list(kubernetes.stored["pod"].values())).status.pod_ips[0].ip
        if taken not in kubernetes.node_addresses.values():
            kubernetes.add_pod("tenant/twin", rng.choice(nodes), address=taken)
    for machine in world.machines.values():
        machine.hides_pods = rng.random() < 0.1
    return world.start()


def _flip(world, node, **fields):
    before = {name: getattr(type(world.machines[node])(node), name) for name in fields}
    world.set(node, **fields)
    return lambda: world.set(node, **before)


def power_cut(world, node):
    return _flip(world, node, on=False)


def cable_cut(world, node):
    return _flip(world, node, side=-int(node[1:]), reaches_api=False)


def data_link_cut(world, node):
    return _flip(world, node, side=-int(node[1:]))


def management_link_cut(world, node):
    return _flip(world, node, pods_cut=True)


def hung_speaker(world, node):
    return _flip(world, node, speaker_runs=False)


def slow_node(world, node):
    """Its speaker is killed, and its kernel answers late."""
    return _flip(world, node, speaker_runs=False, round_trip_s=0.15)


def speaker_replaced(world, node):
    """Its Pod is gone for a moment, as in a rolling update."""
    kubernetes = world.kubernetes
    pod = kubernetes.stored["speaker"].pop(node, None)
    if pod is None:
        return lambda: None
    for watcher in kubernetes.watchers:
        watcher("speaker", None, pod)
    world.clock.after(0.1, kubernetes.put, "speaker", pod)
    return hung_speaker(world, node)


def ring_cut(world, node):
    return _flip(world, node, in_ring=False)


def partition(world, _node):
    """Both sides reach the API server, and often the gateway."""
    side = world.rng.randrange(1, 1000)
    nodes = list(world.machines)
    if world.rng.random() < 0.7:
        world.sides_with_gateway.add(side)
    undo = [
        _flip(world, node, side=side)
        for node in world.rng.sample(nodes, world.rng.randint(1, len(nodes) - 1))
    ]
    return lambda: [each() for each in undo]


def one_path_lost(world, node):
    pair = frozenset((node, world.rng.choice(world.replicas).node))
    world.blocked.add(pair)
    world.changed()

    def mend():
        world.blocked.discard(pair)
        world.changed()

    return mend


def forged_answers(world, node):
    undo = [_flip(world, each, lies=frozenset({node})) for each in world.machines]
    return lambda: [each() for each in undo]


def reporter_restart(world, _node):
    replica = world.rng.choice(world.replicas)
    replica.stop()
    world.changed()

    def restart():
        replica.start()
        world.changed()

    return restart


def reporter_stall(world, _node):
    replica = world.rng.choice(world.replicas)
    now = world.clock.now
    replica.stalled_since = replica.stalled_since if now < replica.stalled_until else now
    replica.stalled_until = now + world.rng.uniform(0.1, 3.0)
    return lambda: None


def control_plane_node_dies(world, node):
    """With it go the EndpointSlice controller, and the reporters' connections."""
    world.kubernetes.controller_runs = False
    world.clock.after(world.rng.uniform(2, 15), setattr, world.kubernetes, "controller_runs", True)
    for replica in world.replicas:
        replica.connection_dead = True
        world.clock.after(10.0, replica.reconnect)
    return power_cut(world, node)


def api_trouble(world, _node):
    world.api_answer = world.rng.choice([0, HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.INTERNAL_SERVER_ERROR])
    return lambda: setattr(world, "api_answer", None)


def etcd_election(world, _node):
    world.etcd_has_leader = False
    return lambda: setattr(world, "etcd_has_leader", True)


def etcd_leader_dies(world, node):
    elected = etcd_election(world, node)
    world.clock.after(world.rng.uniform(1, 5), elected)
    world.resets = world.rng.randint(0, 3)
    return world.rng.choice([control_plane_node_dies, cable_cut])(world, node)


def policy_deleted(world, _node):
    def set_policy(exists):
        world.policy = exists
        for replica in world.replicas:
            replica.check_policy()

    set_policy(False)
    return lambda: set_policy(True)


FAULTS = [
    *[power_cut, cable_cut, data_link_cut, partition] * 3,
    *[
        management_link_cut,
        hung_speaker,
        slow_node,
        speaker_replaced,
        ring_cut,
        one_path_lost,
        forged_answers,
    ],
    *[
        reporter_restart,
        reporter_restart,
        reporter_stall,
        control_plane_node_dies,
        api_trouble,
        etcd_election,
        etcd_leader_dies,
        policy_deleted,
    ],
]


def play(seed, faults=FAULTS):
    """The world after all faults have ended and every kubelet has reported, with the broken rules in its referee."""
    world = cluster(seed)
    rng = world.rng
    clock = world.clock
    end = 0.0
    for _ in range(rng.randint(1, 5)):
        fault = rng.choice(faults)
        node = rng.choice(list(world.machines))
        lasts_s = rng.choice([0.3, 0.8, 1.0, 3.0, 3.0, 10.0, 20.0]) * rng.uniform(0.8, 1.2)
        heal = fault(world, node)
        clock.after(lasts_s, heal)
        end = max(end, clock.now + lasts_s)
        clock.run(rng.choice([0.0, 0.2, 0.7, 2.0, 5.0]) * rng.random() * 2)
    # A write that was decided before the end may still arrive.
    clock.run(max(0.0, end - clock.now) + 2.0 + KUBELET_S + BOOT_S + 2.0)
    if left := world.kubernetes.marked():
        world.referee.faults.append(f"marks are left on living nodes: {left}")
    if world.kubernetes.controller_runs and (left := world.kubernetes.unready_endpoints()):
        world.referee.faults.append(f"endpoints are left unready: {left}")
    if left := world.referee.publication.published():
        world.referee.faults.append(f"addresses are left published: {left}")
    return world
