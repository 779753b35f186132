"""Wherever a lasting condition would keep a death from being reported, an obstacle names it.

VIPRING_SEED=N begins with cluster N.
"""

import random
from http import HTTPStatus

import pytest
from msgspec.structs import replace

from cluster.objects import EndpointPort
from reporter import obstacles as rules
from reporter.obstacles import GRACE_S, WriteFaults
from reporter.probes import Answer, Probes
from reporter.status import Obstacle
from tests.seed import chosen_seed
from tests.simulation.reporter import schedule
from tests.simulation.reporter.cases import obstacles
from tests.simulation.reporter.world import World

# docs/reference/reporter.md promises these times, in "How soon it acts".
NOTICED_S = 95
"""After this long, a reporter has noticed a new condition."""
REPORTED_S = 20
"""After this long, a death is reported, unless an obstacle prevents that."""
FAILURE_NAMED_S = 23
"""This long after a death, writes that keep failing are an obstacle."""
FAILURE_SHOWN_S = 600


def pods_of(world, node):
    return [pod.metadata.uid for pod in world.kubernetes.pods_on(node)]


def speaker_refuses(world, node):
    world.set(node, refuses_asks=True)


def speaker_outside_the_ring(world, node):
    world.set(node, joined=False)


def pods_dropped(world, node):
    world.set(node, hides_pods=True)


def pods_rejected(world, node):
    world.set(node, rejected=world.machines[node].rejected | set(pods_of(world, node)))


def one_pod_rejected(world, node):
    world.set(node, rejected=world.machines[node].rejected | {world.rng.choice(pods_of(world, node))})


def node_rejected(world, node):
    world.set(node, rejected=world.machines[node].rejected | {""})


def mesh(world, _node):
    world.mesh = True


def watches_closed(world, _node):
    (replica,) = world.replicas
    replica.core.set_watching = lambda kind, _, now, real=replica.core.set_watching: real(kind, False, now)
    replica.core.set_watching("pods", False, world.clock.now)


def writes_time_out(world, _node):
    world.held_s = 10.0


def writes_get_an_error(world, _node):
    world.api_answer = world.rng.choice([403, 429, 500])


def no_gateway(world, _node):
    world.sides_with_gateway.clear()
    world.changed()


SEEN_AFTER_THE_DEATH = [writes_time_out, writes_get_an_error, schedule.etcd_election, no_gateway]
"""The reporter writes nothing beforehand, and a speaker probes its gateway only once it is alone."""
CONDITIONS = [
    *[speaker_refuses, speaker_outside_the_ring, pods_dropped, pods_rejected, one_pod_rejected, node_rejected]
    * 2,
    *[schedule.hung_speaker, schedule.ring_cut, schedule.one_path_lost, schedule.management_link_cut] * 2,
    *[schedule.power_cut, schedule.data_link_cut, schedule.partition],
    *[mesh, watches_closed, schedule.policy_deleted],
    *SEEN_AFTER_THE_DEATH,
]


def names(replica, node):
    found = obstacles(replica).items()
    return any(node in nodes or not nodes for code, nodes in found if code != Obstacle.CANNOT_PUBLISH)


def play(seed):
    """Whether a death was reported, whether an obstacle named it in time, and the case in words."""
    rng = random.Random(seed)
    world = World(seed, rng.choice([2, 3, 3, 3, 4, 5, 6, 9]), reporters=["n1"])
    world.rejection = rng.choice([Answer.REJECTED, Answer.RESET])
    for namespace in ("a", "b"):
        pods = {f"{namespace}/app-{node}": node for node in world.machines}
        for name, node in pods.items():
            world.kubernetes.add_pod(name, node)
        world.kubernetes.add_service(f"{namespace}/app", pods)
    (replica,) = world.start().replicas
    others = list(world.machines)[1:]
    victim = rng.choice(others)
    chosen = [(rng.choice(CONDITIONS), rng.choice([victim, *others])) for _ in range(rng.randint(1, 3))]
    for condition, node in chosen:
        condition(world, node)
    if rng.random() < 0.5:
        schedule.reporter_restart(world, "")()
    world.clock.run(NOTICED_S)
    named = names(replica, victim)
    schedule.power_cut(world, victim)
    world.clock.run(REPORTED_S)
    reported = not any(pod.ready for pod in world.kubernetes.pods_on(victim))
    world.clock.run(FAILURE_NAMED_S - REPORTED_S)
    named |= names(replica, victim) and any(condition in SEEN_AFTER_THE_DEATH for condition, _ in chosen)
    conditions = ", ".join(f"{condition.__name__} {node}" for condition, node in chosen)
    return reported, named, f"VIPRING_SEED={seed}: {victim} of {len(world.machines)} dies after {conditions}"


@pytest.mark.heavy
@pytest.mark.timeout(900)
@pytest.mark.usefixtures("_real_grace")
@pytest.mark.parametrize("clusters", [100, pytest.param(1000, marks=pytest.mark.slow(seconds=240))])
def test_a_death_is_reported_unless_an_obstacle_has_named_its_node(clusters):
    first = chosen_seed()
    unhindered = 0
    for seed in range(first, first + clusters):
        reported, named, case = play(seed)
        assert reported or named, case
        unhindered += not named
    assert unhindered > clusters / 10, "a reporter that always shows an obstacle is never silent"


@pytest.mark.heavy
@pytest.mark.timeout(300)
@pytest.mark.usefixtures("_real_grace")
@pytest.mark.parametrize(
    ("owner", "name", "broken"),
    [
        (rules, "_of_votes", lambda *_: ()),
        (WriteFaults, "expire_and_list", lambda *_: []),
        (Probes, "intercepted", lambda *_: False),
        (World, "rejection", property(lambda _: Answer.ACCEPTED, lambda *_: None)),
    ],
    ids=["votes", "writes", "mesh", "refusals"],
)
def test_a_missing_obstacle_is_noticed(monkeypatch, owner, name, broken):
    monkeypatch.setattr(owner, name, broken, raising=owner is not World)
    assert not all(reported or named for reported, named, _ in map(play, range(1, 300)))


@pytest.mark.parametrize(
    ("size", "condition", "nodes", "expected"),
    [
        (2, speaker_refuses, ["n1"], {Obstacle.NO_SPEAKERS: ("n2",)}),
        (2, speaker_refuses, ["n2"], {}),
        (3, speaker_refuses, ["n3"], {Obstacle.NO_SPEAKERS: ("n2",)}),
        (5, speaker_refuses, ["n3", "n4"], {Obstacle.NO_SPEAKERS: ("n2", "n5")}),
        (5, speaker_refuses, ["n3"], {}),
        (2, schedule.power_cut, ["n2"], {}),
        (3, schedule.power_cut, ["n3"], {Obstacle.NO_QUORUM: ("n2",)}),
        (5, schedule.power_cut, ["n3"], {}),
        (5, speaker_outside_the_ring, ["n3"], {Obstacle.NOT_IN_RING: ("n3",)}),
        (5, node_rejected, ["n3"], {Obstacle.NODE_UNREACHABLE: ("n3",)}),
        (3, pods_rejected, ["n3"], {Obstacle.PODS_UNREACHABLE: ("n3",)}),
        (3, mesh, [""], {Obstacle.PROBES_INTERCEPTED: ()}),
        (3, watches_closed, [""], {Obstacle.API: ()}),
    ],
)
def test_each_condition_has_its_code_and_names_only_the_nodes_that_it_concerns(
    website, size, condition, nodes, expected
):
    world = website(size, reporters=["n1"])
    for node in nodes:
        condition(world, node)
    world.clock.run(NOTICED_S)
    assert obstacles(world.replicas[0]) == expected


def test_speakers_that_leave_the_ring_one_after_the_other_are_no_obstacle(website):
    world = website(7, reporters=["n1"])
    for node in list(world.machines)[1:]:
        world.set(node, joined=False)
        world.clock.run(GRACE_S / 2)
        assert obstacles(world.replicas[0]) == {}
        world.set(node, joined=True)


@pytest.mark.parametrize("rejection", [Answer.REJECTED, Answer.RESET])
@pytest.mark.parametrize("later", [False, True], ids=["from the start", "later"])
def test_rejected_pods_do_not_hide_a_death_where_another_pod_accepts(website, rejection, later):
    def prepare(world):
        world.rejection = rejection
        for namespace in "abcd":
            world.kubernetes.add_pod(f"{namespace}/app", "n3")
            world.kubernetes.add_service(f"{namespace}/app", [f"{namespace}/app"])
        if not later:
            reject(world)

    def reject(world):
        world.set("n3", rejected=frozenset(pods_of(world, "n3")) - {"d/app"})

    world = website(prepare=prepare, reporters=["n1"])
    reject(world)
    world.clock.run(NOTICED_S)
    assert obstacles(world.replicas[0]) == {}
    schedule.power_cut(world, "n3")
    world.clock.run(1)
    assert world.kubernetes.marked() == ["app-n3"]


def test_a_node_that_rejects_the_probes_of_its_own_pods_is_still_reported(website):
    world = website(prepare=lambda world: pods_rejected(world, "n3"), reporters=["n1"])
    world.clock.run(NOTICED_S)
    world.set("n3", on=False, rejected=frozenset())
    world.clock.run(1)
    assert world.kubernetes.marked() == ["app-n3"]


@pytest.mark.parametrize(
    ("rejected", "expected"), [(False, {}), (True, {Obstacle.PODS_UNREACHABLE: ("n3",)})]
)
def test_a_pod_without_a_tcp_port_may_refuse_by_tcp_but_not_by_icmp(website, rejected, expected):
    def prepare(world):
        piece = world.kubernetes.stored["slice"]["app"]
        world.kubernetes.put("slice", replace(piece, ports=(EndpointPort(53, "UDP"),)))
        world.set("n3", rejected=frozenset(["app-n3"] if rejected else []))

    world = website(prepare=prepare, reporters=["n1"])
    world.clock.run(NOTICED_S)
    assert obstacles(world.replicas[0]) == expected


@pytest.mark.usefixtures("_real_grace")
@pytest.mark.parametrize("status", [None, HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.INTERNAL_SERVER_ERROR])
def test_writes_that_keep_failing_are_an_obstacle_until_one_succeeds(website, status):
    world = website(5, reporters=["n1"])
    world.api_answer = status
    world.held_s = 0.0 if status else 10.0
    schedule.power_cut(world, "n3")
    world.clock.run(4)
    assert obstacles(world.replicas[0]) == {}
    world.clock.run(REPORTED_S - 4)
    assert obstacles(world.replicas[0]) == {Obstacle.WRITES_FAIL: ()}
    world.api_answer = None
    world.held_s = 0.0
    world.clock.run(20)
    assert (world.kubernetes.marked(), obstacles(world.replicas[0])) == (["app-n3"], {})


def test_failed_writes_stay_an_obstacle_for_a_while_although_another_namespace_succeeds(website):
    def prepare(world):
        for node in ("n1", "n4"):
            world.kubernetes.add_pod(f"other/{node}", node)
        world.kubernetes.add_service("other/app", ["other/n1", "other/n4"])

    world = website(7, reporters=["n1"], prepare=prepare)
    patch = world.kubernetes.patch

    def fail_or_patch(write):
        if "/pods/app" in write.path:
            return 500
        return patch(write)

    world.kubernetes.patch = fail_or_patch
    schedule.power_cut(world, "n3")
    world.kubernetes.delete_pod("app-n4")
    world.clock.run(30)
    schedule.power_cut(world, "n4")
    world.clock.run(300)
    assert (world.kubernetes.marked(), obstacles(world.replicas[0])) == (
        ["other/n4"],
        {Obstacle.WRITES_FAIL: ()},
    )
    world.clock.run(FAILURE_SHOWN_S - 300)
    assert obstacles(world.replicas[0]) == {}


@pytest.mark.usefixtures("_real_grace")
def test_the_other_replicas_mark_ends_the_obstacle_of_failed_writes(website):
    world = website(5)
    world.api_answer = HTTPStatus.INTERNAL_SERVER_ERROR
    schedule.power_cut(world, "n3")
    world.clock.run(10)
    assert [obstacles(each) for each in world.replicas] == [{Obstacle.WRITES_FAIL: ()}] * 2
    world.api_answer = None
    world.clock.run(10)
    assert [obstacles(each) for each in world.replicas] == [{}] * 2
