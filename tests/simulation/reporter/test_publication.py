"""What the replicas publish for the speakers, and how soon, in virtual time."""

from http import HTTPStatus

import pytest
from msgspec.structs import replace

from cluster.markedpods import NAME
from reporter import publisher, wire
from reporter.obstacles import FAILING_S, GRACE_S
from reporter.status import Obstacle
from tests.simulation.reporter import schedule
from tests.simulation.reporter.cases import crowd, obstacles


def published(world):
    return world.referee.publication.published()


def of_pod(world, name):
    pod = world.kubernetes.stored["pod"][name]
    return pod.spec.node_name, "id-1", pod.status.pod_ips[0].ip, 0


@pytest.mark.parametrize("size", [2, 3, 7])
def test_an_address_follows_its_mark_although_the_connections_led_to_the_dead_node(website, size):
    world = website(size)
    schedule.control_plane_node_dies(world, "n2")
    world.clock.run(1.5)
    assert published(world) == {of_pod(world, "app-n2")}


def test_the_key_goes_with_the_last_mark(website):
    world = website()
    heal = schedule.cable_cut(world, "n3")
    world.clock.run(3)
    assert published(world)
    heal()
    world.clock.run(1.5)
    assert world.kubernetes.stored["configmap"][NAME].data == {}
    assert len(world.referee.publication.versions) == 2


def test_a_reboot_ends_the_publication_before_the_marks_go(website):
    world = website()
    heal = schedule.power_cut(world, "n3")
    world.clock.run(2)
    assert published(world)
    heal()
    world.kubernetes.set_boot("n3", "id-2")
    world.kubernetes.kubelet_reports = lambda _: None
    world.clock.run(1)
    assert (world.kubernetes.marked(), published(world)) == (["app-n3"], set())


def test_an_address_goes_when_a_pod_on_another_node_gets_it(website):
    world = website()
    schedule.power_cut(world, "n3")
    world.clock.run(2)
    (item,) = published(world)
    world.kubernetes.add_pod("tenant/heir", "n1", address=item[2])
    world.clock.run(1)
    assert published(world) == set()
    world.kubernetes.delete_pod("tenant/heir")
    world.clock.run(1)
    assert published(world) == {item}


def test_a_full_node_takes_few_writes_of_both_replicas(website):
    world = website(prepare=crowd(109))
    schedule.power_cut(world, "n3")
    world.clock.run(10)
    versions = world.referee.publication.versions
    assert (len(published(world)), len(versions) <= 3) == (110, True)
    assert versions[-1] - world.referee.marks[-1][0] < 1


def test_a_large_configmap_changes_more_rarely(website, monkeypatch):
    monkeypatch.setattr(publisher, "BYTES_PER_S", 20)
    world = website()
    heal = schedule.cable_cut(world, "n3")
    world.clock.run(2)
    size = len(world.kubernetes.stored["configmap"][NAME].data["n3"])
    heal()
    world.clock.run(8)
    added, removed = world.referee.publication.versions
    assert removed - added == pytest.approx(size / 20, abs=0.2)


def test_what_somebody_wipes_or_adds_is_put_right(website):
    world = website()
    schedule.power_cut(world, "n3")
    world.clock.run(2)
    stored = world.kubernetes.stored["configmap"][NAME]
    world.kubernetes.put("configmap", replace(stored, data={"n1": "junk"}))
    world.clock.run(1.5)
    assert world.kubernetes.stored["configmap"][NAME].data == stored.data != {}


@pytest.mark.parametrize(
    ("longest_s", "least", "most"), [(30.0, 2, 14), (1.0, 40, 99)], ids=["as built", "control"]
)
def test_replicas_whose_views_differ_for_good_undo_each_other_ever_more_rarely(
    website, monkeypatch, longest_s, least, most
):
    monkeypatch.setattr(publisher, "OVERRULE_S", (1.0, longest_s))
    world = website()
    world.replicas[1].core.view.holders = lambda _: (2, set())
    schedule.power_cut(world, "n3")
    world.clock.run(60)
    assert least <= len(world.referee.publication.versions) <= most


def delete(world):
    old = world.kubernetes.stored["configmap"].pop(NAME)
    for watcher in world.kubernetes.watchers:
        watcher("configmap", None, old)
    return lambda: world.kubernetes.put("configmap", old)


def answer(status):
    def fault(world):
        patch = world.kubernetes.patch
        world.kubernetes.patch = lambda write: status if write.kind == "configmap" else patch(write)
        return lambda: setattr(world.kubernetes, "patch", patch)

    return fault


def unconfine(world):
    (replica,) = world.replicas
    replica.core.set_publication_policy("allowed", world.clock.now)
    return replica.check_policy


def test_a_missing_configmap_is_no_obstacle_while_no_speaker_resets_connections(website):
    world = website(prepare=lambda world: setattr(world, "speakers_reset", False))
    delete(world)
    world.clock.run(2 * GRACE_S)
    assert obstacles(world.replicas[0]) == {}


@pytest.mark.usefixtures("_real_grace")
@pytest.mark.parametrize(
    "fault",
    [delete, answer(HTTPStatus.FORBIDDEN), answer(HTTPStatus.BAD_GATEWAY), unconfine],
    ids=["missing", "refused", "failing", "no policy"],
)
def test_a_fault_of_the_configmap_is_an_obstacle_and_stops_no_mark(website, fault):
    world = website(5, reporters=["n1"])
    repair = fault(world)
    schedule.power_cut(world, "n3")
    world.clock.run(1)
    assert world.kubernetes.marked() == world.kubernetes.unready_endpoints() == ["app-n3"]
    world.clock.run(GRACE_S + FAILING_S + 6)
    assert obstacles(world.replicas[0]) == {Obstacle.CANNOT_PUBLISH: ()}
    assert world.referee.publication.versions == []
    repair()
    world.clock.run(7)
    assert (published(world), obstacles(world.replicas[0])) == ({of_pod(world, "app-n3")}, {})


def test_a_slow_write_of_the_configmap_delays_no_mark(website):
    world = website(5, reporters=["n1"])
    world.slow.add(NAME)
    schedule.power_cut(world, "n3")
    world.clock.run(1)
    schedule.power_cut(world, "n4")
    world.clock.run(1)
    assert (world.kubernetes.unready_endpoints(), published(world)) == (["app-n3", "app-n4"], set())
    world.clock.run(5)
    assert len(published(world)) == 2


def change_a_port(kubernetes, turn):
    piece = kubernetes.stored["slice"]["tenant/app"]
    kubernetes.put("slice", replace(piece, ports=(wire.EndpointPort(1000 + turn),)))


def opt_out_another_pod(kubernetes, turn):
    pod = kubernetes.stored["pod"][f"tenant/{turn}"]
    kubernetes.put("pod", replace(pod, metadata=replace(pod.metadata, labels=wire.Labels(choice="false"))))


@pytest.mark.parametrize(("act", "cancelled"), [(change_a_port, 0), (opt_out_another_pod, 1)])
def test_a_namespace_that_keeps_changing_its_marked_pods_cannot_cancel_a_slow_publication(
    website, act, cancelled
):
    def prepare(world):
        pods = {f"tenant/{number}": "n3" for number in range(10)} | {"tenant/other": "n1"}
        for name, node in pods.items():
            world.kubernetes.add_pod(name, node)
        world.kubernetes.add_service("tenant/app", pods)

    world = website(reporters=["n1"], prepare=prepare)
    world.slow.add(NAME)
    schedule.power_cut(world, "n3")
    world.clock.run(1.5)
    world.kubernetes.controller_runs = False
    for turn in range(10):
        act(world.kubernetes, turn)
        world.clock.run(0.4)
        if published(world):
            break
    assert of_pod(world, "app-n3") in published(world)
    assert world.replicas[0].core.write_counts["configmap", "failed"] == cancelled
