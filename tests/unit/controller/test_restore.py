"""After a restore of etcd, a new list shows the reconciler a past that contradicts what it remembers."""

import random
from unittest.mock import AsyncMock, Mock

import anyio
import anyio.lowlevel
import pytest

from cluster.api.watch import Upserted
from controller.leader import Leader
from controller.metrics import Counts
from controller.options import ControllerOptions
from tests.seed import chosen_seed
from tests.unit.controller.builders import kept, patched, pool, resources, service
from tests.unit.controller.server import Server

A, B, C, D = (f"198.18.1.{number}" for number in range(4))
LAN = resources(pool("lan", "198.18.1.0/29"))
each_name = pytest.mark.parametrize("name", ["a", "z"])
"""The list has the Service before `shop`, or after it."""


def ask_for(server, name, address):
    """The Service asks for an address, gets it, and then leaves the choice again."""
    for spec in ({"loadBalancerIP": address}, {}):
        server.put(patched(service(name, **spec), server[name].status.load_balancer.ingress, {}))


@each_name
def test_a_deleted_service_returns_and_keeps_its_address_against_a_younger_one(name):
    server = Server(LAN, service("shop"))
    backup = server.backup()
    server.delete("shop")
    server.put(service(name))
    younger = server[name]
    server.restore(backup)
    server.store(younger)
    assert server.addresses() == {"shop": A, name: A}
    server.settle()
    assert server.addresses() == {"shop": A, name: B}


@each_name
def test_a_service_loses_what_it_was_given_since_the_backup_even_if_it_is_older(name):
    server = Server(LAN, service(name, type="ClusterIP"), service("shop"))
    server.store(service(name))
    backup = server.backup()
    server.delete("shop")
    assert server.addresses() == {name: A}
    server.restore(backup)
    server.settle()
    assert server.addresses() == {"shop": A, name: B}


@each_name
def test_the_service_that_had_it_first_wins_against_an_older_one_that_got_it_after_the_restore(name):
    server = Server(LAN, service(name, type="ClusterIP"), service("shop"))
    backup = server.backup()
    server.delete("shop")
    server.put(service(name))
    given = server[name]
    server.restore(backup)
    server.revision += 100
    server.store(given)
    server.settle()
    assert server.addresses() == {"shop": A, name: B}


def test_services_return_to_the_addresses_that_they_have_swapped_since():
    server = Server(LAN, service("a"), service("b"))
    backup = server.backup()
    for name, address in (("a", C), ("b", A), ("a", B)):
        ask_for(server, name, address)
    assert server.addresses() == {"a": B, "b": A}
    server.restore(backup)
    server.writes.clear()
    server.settle()
    assert (server.addresses(), server.writes) == ({"a": A, "b": B}, [])


@each_name
@pytest.mark.parametrize("process", ["running", "fresh"])
def test_of_two_with_one_address_in_the_list_the_older_keeps_it(name, process):
    server = Server(LAN)
    for each in ("shop", name, "shop"):
        server.store(service(each, ingress=[A]))
    (server.settle if process == "running" else server.restart)()
    assert server.addresses() == {"shop": A, name: B}


def test_an_older_service_does_not_take_an_address_that_somebody_writes_into_its_status():
    server = Server(LAN, service("old"), service("young"))
    server.put(service("old", ingress=[B]))
    assert server.addresses() == {"old": A, "young": B}


def test_a_write_that_the_restore_dropped_before_the_watch_showed_it_is_repeated():
    server = Server(LAN)
    server.store(service("web"))
    backup = server.backup()
    server.relist()
    server.work()
    server.restore(backup)
    server.settle()
    assert server.addresses() == {"web": ""}, "the list shows no difference"
    assert server.core.take_overdue() == []
    assert server.core.take_overdue() == ["default/web"]
    server.write("default/web")
    server.settle()
    assert server.addresses() == {"web": A}
    for _ in range(50):
        assert not server.core.take_overdue()


def test_a_write_that_no_watch_shows_is_repeated_rarely():
    server = Server(LAN)
    repeated = 0
    server.store(service("web"))
    server.relist()
    server.work()
    for _ in range(100):
        for key in server.core.take_overdue():
            repeated += 1
            server.write(key)
    assert repeated == 5


def test_a_restore_is_nobodys_undoing():
    server = Server(LAN)
    server.store(service("web"))
    backup = server.backup()
    for _ in range(10):
        server.settle()
        assert server.addresses() == {"web": A}
        server.restore(backup)
    assert [(step.others, step.undone) for step in server.steps] == [(None, ())] * len(server.steps)


async def test_the_leader_decides_nothing_in_the_middle_of_a_list(monkeypatch):
    monkeypatch.setattr("controller.leader.LIST_S", 600.0)
    leader = Leader(ControllerOptions(), Mock(until=AsyncMock()), Counts(), random.Random(1), Mock())
    leader.core.take_config(LAN)
    leader.core.set_synced()
    events = Mock()
    others = (service(f"s{number}", type="ClusterIP") for number in range(9))
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(leader._decide, events)
        for each in (service("new"), *others, service("shop", ingress=[A])):
            leader._handle_service(Mock(), Upserted(each, None))
            await anyio.lowlevel.cancel_shielded_checkpoint()
        while leader.core.busy:
            await anyio.lowlevel.checkpoint()
        tasks.cancel_scope.cancel()
    assert [call.args[-1] for call in events.event.call_args_list] == [f'Assigned IP ["{B}"]']


def test_a_restore_ends_the_pause_of_a_contested_status():
    leader = Leader(ControllerOptions(), Mock(), Counts(), random.Random(1), Mock())
    server = Server(LAN, service("web"))
    earlier = server["web"]
    server.put(earlier)
    leader.write_conflicts.record_overwrite("default/web", [A], ["203.0.113.1"], 0.0)
    for new, old, contested in ((server["web"], earlier, True), (earlier, server["web"], False)):
        leader._handle_service(Mock(), Upserted(new, old))
        assert bool(leader.write_conflicts.present(1.0)) == contested


def act(rng, server):
    name = rng.choice("abcdef")
    known = server.objects.get(f"default/{name}")
    if known is None:
        server.store(service(name, uid=str(rng.random())))
    elif rng.random() < 0.5:
        del server.objects[known.metadata.key]
    else:
        asked = service(name, uid=known.metadata.uid, loadBalancerIP=rng.choice(("", "", A, B, C, D)))
        server.store(patched(asked, known.status.load_balancer.ingress, known.metadata.annotations))
    rng.choice((server.settle, server.settle, server.relist, server.work))()


@pytest.mark.parametrize("hasty", [False, True], ids=["after the list", "in the middle of the list"])
def test_any_restore_ends_without_a_duplicate_and_with_nothing_pending(hasty):
    first = chosen_seed()
    for seed in range(first, first + 60):
        rng = random.Random(seed)
        server = Server(LAN)
        for _ in range(rng.randint(3, 12)):
            act(rng, server)
        server.settle()
        backup = server.backup()
        before = server.addresses()
        for _ in range(rng.randint(1, 12)):
            act(rng, server)
        server.restore(backup)
        server.revision += rng.choice((0, 1000))
        server.relist(server.work if hasty else lambda: None)
        server.settle()
        overdue = server.core.take_overdue()
        overdue += server.core.take_overdue()
        for key in overdue:
            server.write(key)
        server.settle()
        found = server.addresses()
        given = [address for address in found.values() if address]
        assert len(given) == len(set(given)) == server.core.allocator.usage()[0].addresses, seed
        for name, address in found.items():
            assert address or server[name].spec.load_balancer_ip in given, seed
            assert address == str(server.core.allocator.address_of(f"default/{name}") or ""), seed
        assert hasty or found == before, seed


def restore_before_our_write(server, address, *, echo=False):
    """The controller has chosen an address for a new Service, and a restore writes another one meanwhile."""
    server.store(service("web"))
    server.relist()
    assert server.core.step().write
    _, chosen = server.core.take_write("default/web")
    for ingress in [chosen] * echo + [service(ingress=[address]).status.load_balancer.ingress]:
        server.store(patched(server["web"], ingress, {}))
        server.relist()
    server.settle()


@pytest.mark.parametrize("echo", [False, True], ids=["our write is refused", "its answer is late"])
def test_a_restored_address_wins_over_an_unconfirmed_choice_which_is_free_again(echo):
    server = Server(LAN)
    restore_before_our_write(server, D, echo=echo)
    assert server.addresses() == {"web": D}
    server.put(service("next"))
    assert server.addresses() == {"web": D, "next": A}


@pytest.mark.parametrize("address", [A, "198.18.2.0", "203.0.113.1"], ids=["held", "reserved", "in no pool"])
def test_a_restored_address_that_the_service_may_not_have_is_refused(address):
    theirs = kept(pool("theirs", "198.18.2.0/29"), names="other")
    server = Server(resources(*LAN.pools, theirs), service("shop"))
    restore_before_our_write(server, address)
    assert server.addresses() == {"shop": A, "web": B}
