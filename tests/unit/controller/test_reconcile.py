"""Order of work, restarts, releases and configurations, as the reconciler decides them."""

import random
from ipaddress import ip_address

from cluster.annotations import RESERVED
from cluster.objects import ConfigMap
from controller.reconcile import Reconciler, Step
from tests.remedies import cause_of
from tests.unit.controller.builders import config_map, service
from tests.unit.controller.settling import running, settle, write, written

SMALL = config_map("p: 198.18.1.0/31")


def addresses(steps: list[Step]) -> dict[str, str]:
    return {step.service.metadata.name: str(step.outcome.address) for step in steps}


def test_nothing_is_decided_before_services_and_configuration_are_there() -> None:
    core = Reconciler()
    core.set_service(service("new"))
    core.set_config(SMALL)
    assert not core.ready
    assert core.step() is None
    core.set_service(service("old", ingress=["198.18.1.0"]))
    assert [fact.name for fact in core.set_synced()] == ["stateSynced"]
    steps = settle(core)
    assert addresses(steps) == {"old": "198.18.1.0", "new": "198.18.1.1"}
    assert [step.write for step in steps] == [False, True]


def test_a_restart_keeps_every_address_whatever_the_order_of_arrival() -> None:
    rng = random.Random(5)
    taken = [f"198.18.1.{number}" for number in range(100, 150)]
    services = [service(f"s{index}", ingress=[ip]) for index, ip in enumerate(taken)]
    services += [service(f"a{index}") for index in range(50)]
    rng.shuffle(services)
    core = Reconciler()
    core.set_config(config_map("p: 198.18.1.0/24"))
    for each in services:
        core.set_service(each)
    core.set_synced()
    found = addresses(settle(core))
    assert {found[f"s{index}"]: ip for index, ip in enumerate(taken)} == dict(zip(taken, taken, strict=True))
    assert len(set(found.values())) == 100


def test_a_service_that_moves_at_a_restart_takes_no_address_from_another() -> None:
    core = running(
        SMALL,
        service("a", ingress=["198.18.1.0"], loadBalancerIP="198.18.1.1"),
        service("b", ingress=["198.18.1.1"]),
    )
    assert core.allocator.address_of("default/b") == ip_address("198.18.1.1")
    assert set(core.pending) == {"default/a"}


def test_nothing_changed_means_nothing_written() -> None:
    core = running(SMALL, service("a"), service("b"))
    assert not core.busy
    core.set_config(SMALL)
    steps = settle(core)
    assert len(steps) == 2
    assert not any(step.write or step.events or step.facts for step in steps)


def test_two_services_with_one_address_in_the_status_part() -> None:
    core = running(SMALL, service("a", ingress=["198.18.1.0"]), service("b", ingress=["198.18.1.0"]))
    assert core.allocator.address_of("default/a") == ip_address("198.18.1.0")
    assert core.allocator.address_of("default/b") == ip_address("198.18.1.1")


def test_a_stale_event_does_not_undo_an_unwritten_address() -> None:
    core = running(SMALL, service("a", ingress=["198.18.1.1"]))
    core.set_service(service("b"))
    (step,) = settle(core)
    assert str(step.outcome.address) == "198.18.1.0"
    core.remove_service("default/a")
    core.set_service(service("b", annotations={"note": "changed meanwhile"}))
    (again,) = settle(core)
    assert (str(again.outcome.address), again.write, again.events) == ("198.18.1.0", True, ())
    wanted = core.take_write("default/b")
    assert wanted is not None
    assert [entry.ip for entry in wanted[1]] == ["198.18.1.0"]
    write(core, again)
    assert core.take_write("default/b") is None


def test_a_status_wiped_by_others_is_written_again() -> None:
    core = running(SMALL, service("a"))
    core.set_service(service("a"))
    (step,) = settle(core)
    assert (str(step.outcome.address), step.write) == ("198.18.1.0", True)


def test_a_deletion_serves_who_waits() -> None:
    core = running(SMALL, service("a"), service("b"), service("c"), service("d"))
    assert set(core.pending) == {"default/c", "default/d"}
    facts = core.remove_service("default/a")
    assert [(fact.name, fact.fields["service"]) for fact in facts] == [("serviceDeleted", "default/a")]
    steps = settle(core)
    assert addresses(steps) == {"c": "198.18.1.0", "d": "None"}
    assert set(core.pending) == {"default/d"}
    (still,) = [step for step in steps if step.outcome.address is None]
    assert (still.events, still.facts, still.write) == ((), (), False)
    assert core.remove_service("default/a") == []


def test_a_service_that_is_no_load_balancer_any_more_serves_who_waits() -> None:
    core = running(SMALL, service("a"), service("b"), service("c"))
    core.set_service(service("a", ingress=["198.18.1.0"], type="ClusterIP"))
    (clear, waiting) = settle(core)
    assert addresses([clear, waiting]) == {"a": "None", "c": "None"}, "its status still shows the address"
    write(core, clear)
    assert addresses(settle(core)) == {"a": "None", "c": "198.18.1.0"}


def test_an_address_is_kept_back_until_no_status_shows_it() -> None:
    core = running(
        SMALL, service("a", ingress=["198.18.1.0"]), service("b"), service("c", loadBalancerIP="198.18.1.0")
    )
    assert set(core.pending) == {"default/c"}
    core.remove_service("default/b")
    core.set_service(service("a", ingress=["198.18.1.0"], loadBalancerIP="198.18.1.1"))
    steps = settle(core)
    moved = next(step for step in steps if step.service.metadata.name == "a")
    assert addresses(steps) == {"a": "198.18.1.1", "c": "None"}
    core.set_service(
        service("a", ingress=["198.18.1.0"], loadBalancerIP="198.18.1.1", annotations={"x": "y"})
    )
    assert addresses(settle(core))["a"] == "198.18.1.1"
    assert set(core.pending) == {"default/c"}
    core.set_service(written(moved))
    assert addresses(settle(core))["c"] == "198.18.1.0"


def test_an_address_on_its_way_to_a_status_is_kept_back_too() -> None:
    core = running(SMALL, service("a", ingress=["198.18.1.0"]), service("c", loadBalancerIP="198.18.1.0"))
    wiped = service("a", version="2")
    core.set_service(wiped)
    settle(core)
    under_way = core.take_write("default/a")
    assert under_way is not None
    core.set_service(service("a", version="3", loadBalancerIP="198.18.1.1"))
    moved = settle(core)[0]
    assert set(core.pending) == {"default/c"}, "the first write may reach the server yet"
    core.record_written(*under_way)
    settle(core)
    assert set(core.pending) == {"default/c"}, "or has just done so"
    write(core, moved)
    assert addresses(settle(core))["c"] == "198.18.1.0"


def test_what_any_status_shows_is_given_to_nobody_who_does_not_ask() -> None:
    core = running(
        SMALL,
        service("classy", ingress=["198.18.1.0"], loadBalancerClass="example.com/metallb"),
        service("plain"),
        service("late"),
    )
    held = {name: core.allocator.address_of(f"default/{name}") for name in ("classy", "late", "plain")}
    assert held == {"classy": None, "late": ip_address("198.18.1.1"), "plain": None}
    assert core.pending["default/plain"].error == (
        'no available IPs; "198.18.1.0" is in the status of default/classy, which has another loadBalancerClass'
    )
    assert core.take_write("default/classy") is None
    core.remove_service("default/classy")
    assert addresses(settle(core)) == {"plain": "198.18.1.0"}


def test_an_address_of_a_foreign_class_is_named_once() -> None:
    core = Reconciler()
    core.set_service(service("a", ingress=["198.18.1.0"], loadBalancerClass="example.com/metallb"))
    core.set_service(service("b", ingress=["203.0.113.1"], loadBalancerClass="example.com/metallb"))
    core.set_synced()
    core.set_config(SMALL)
    events = {step.service.metadata.name: step.events for step in settle(core)}
    (event,) = events["a"]
    assert (event.type, event.reason) == ("Warning", "otherLoadBalancerClass")
    assert '"198.18.1.0" of "default/a" is given to others only on request' in event.message
    assert '"example.com/metallb"' in event.message
    assert events["b"] == ()
    core.set_config(SMALL)
    assert [step.events for step in settle(core)] == [(), ()]
    assert core.warnings == {"default/a": [event.message]}
    assert list(core.reminders()) == [(core._services["default/a"], event)]
    core.remove_service("default/a")
    assert core.warnings == {}


def test_a_status_that_the_watch_has_yet_to_show_is_written_once() -> None:
    core = running(SMALL, service("a"), service("b"))
    pool = {"metallb.universe.tf/address-pool": "none"}
    full = service("a", ingress=["198.18.1.0"], annotations=pool)
    core.set_service(full)
    clear = settle(core)[-1]
    assert (clear.outcome.address, clear.write) == (None, True)
    core.record_written(clear.service, clear.outcome.ingress)
    assert [(step.write, step.outcome.address) for step in settle(core)] == [(False, None)], (
        "once for what it let go"
    )
    assert settle(core) == []
    changed = service("a", version="2", ingress=["198.18.1.0"], annotations=pool)
    core.set_service(changed)
    (again,) = settle(core)
    assert again.write, "nothing tells whether this is older than the status or somebody else's"
    core.record_written(clear.service, clear.outcome.ingress)
    assert core.take_write("default/a") == (changed, [])


def test_the_dual_stack_status_of_metallb_keeps_its_ipv4_address_at_the_first_start() -> None:
    core = Reconciler()
    core.set_config(config_map("p: 198.18.1.0/31", "six: 2001:2::100/128"))
    for each in (
        service("a"),
        service("b", clusterIP="fd00::1"),
        service("c", ingress=["198.18.1.0", "2001:2::100"]),
    ):
        core.set_service(each)
    core.set_synced()
    steps = settle(core)
    assert addresses(steps) == {"c": "198.18.1.0", "a": "198.18.1.1", "b": "None"}, "c still shows the other"
    write(core, steps[0])
    assert addresses(settle(core))["b"] == "2001:2::100"


def test_a_deletion_among_many_looks_at_nobody_else() -> None:
    core = running(config_map("p: 198.18.0.0/16"), *(service(f"s{index}") for index in range(200)))
    core.remove_service("default/s7")
    assert settle(core) == []


def test_a_failure_is_told_again_when_the_request_or_the_reason_changes() -> None:
    core = running(SMALL, service("a"), service("b"), service("c"))
    core.set_service(service("c", version="2"))
    assert [step.events for step in settle(core)] == [()]
    core.set_service(service("c", loadBalancerIP="1.2.3.4"))
    assert [len(step.events) for step in settle(core)] == [1]


def test_another_uid_is_another_service() -> None:
    core = running(SMALL, service("a", uid="1"), service("b"), service("c"))
    facts = core.set_service(service("a", uid="2"))
    assert [fact.name for fact in facts] == ["serviceDeleted"]
    assert addresses(settle(core)) == {"c": "198.18.1.0", "a": "None"}


def test_a_status_written_to_a_deleted_service_leaves_its_successor_to_be_written() -> None:
    core = running(SMALL)
    core.set_service(service("a", uid="1"))
    (first,) = settle(core)
    core.set_service(service("a", uid="2"))
    (second,) = settle(core)
    assert (second.write, second.outcome.ingress) == (True, first.outcome.ingress)
    core.record_written(first.service, first.outcome.ingress)
    wanted = core.take_write("default/a")
    assert wanted is not None
    assert wanted[0].metadata.uid == "2"
    write(core, second)
    assert core.take_write("default/a") is None


def test_a_class_of_another_implementation_is_left_alone() -> None:
    core = running(SMALL, service("a", ingress=["203.0.113.1"], loadBalancerClass="example.org/x"))
    assert core.take_write("default/a") is None
    assert core.pending == {}


def test_a_config_without_room_for_an_address_is_refused_until_it_is_released() -> None:
    core = running(SMALL, service("a"), service("b"))
    other = config_map("q: 198.18.1.1/32")
    (stale,) = core.set_config(other)
    assert stale.name == "configStale"
    assert stale.fields["error"].startswith("new config not compatible with assigned IPs")
    assert settle(core) == []
    facts = core.remove_service("default/a")
    assert [fact.name for fact in facts] == ["serviceDeleted", "configLoaded"]
    assert core.config_error is None
    settle(core)
    assert core.allocator.pool_of("default/b") == "q"


def test_a_config_that_does_not_parse_leaves_the_last_good_one() -> None:
    core = running(SMALL, service("a"))
    (stale,) = core.set_config(ConfigMap(data={"config": "address-pools: 7"}))
    assert stale.name == "configStale"
    assert "address-pools" in stale.fields["error"]
    core.set_service(service("b"))
    assert addresses(settle(core)) == {"b": "198.18.1.1"}
    assert [fact.name for fact in core.set_config(SMALL)] == ["configLoaded"]
    assert core.config_error is None


def test_a_deleted_config_map_is_stale_and_a_missing_one_is_not() -> None:
    core = Reconciler()
    core.set_synced()
    assert [fact.name for fact in core.set_config(None)] == ["noConfig"]
    assert (core.config_seen, core.config_error) == (True, None)
    core.set_config(SMALL)
    assert [fact.name for fact in core.set_config(None)] == ["configStale"]
    assert core.ready


def test_an_address_outside_the_first_config_is_replaced() -> None:
    core = running(SMALL, service("a", ingress=["203.0.113.9"]))
    assert core.allocator.address_of("default/a") == ip_address("198.18.1.0")


def test_a_change_of_the_sharing_key_serves_who_waits() -> None:
    key = {"metallb.universe.tf/allow-shared-ip": "k"}
    core = running(
        config_map("p: 198.18.1.0/32"), service("a"), service("b", annotations=key, ports=["TCP/443"])
    )
    assert set(core.pending) == {"default/b"}
    core.set_service(service("a", ingress=["198.18.1.0"], annotations=key))
    assert addresses(settle(core)) == {"a": "198.18.1.0", "b": "198.18.1.0"}


def test_without_a_configuration_the_services_that_wait_are_told_once_for_each_reason() -> None:
    core = Reconciler()
    core.config_name = "system/config"
    for each in (
        service("a"),
        service("has", ingress=["198.18.1.0"]),
        service("plain", type="ClusterIP"),
        service("classy", loadBalancerClass="x"),
    ):
        core.set_service(each)
    core.set_synced()
    assert core.step() is None, "nobody knows yet whether there is a configuration"
    core.set_config(None)
    (step,) = settle(core)
    assert (step.service.metadata.name, step.write, step.outcome.obstacle) == ("a", False, "noConfig")
    assert [cause_of(event.message) for event in step.events] == [
        'Failed to allocate IP for "default/a": there is no configuration, ConfigMap system/config is missing'
    ]
    core.set_service(service("a", version="2"))
    assert [step.events for step in settle(core)] == [()]
    core.set_config(ConfigMap(data={"config": "address-pools: 7"}))
    (step,) = settle(core)
    assert "ConfigMap system/config is refused: " in step.events[0].message
    core.set_service(service("a", version="3", type="ClusterIP"))
    assert settle(core) == []
    assert core.pending == {}


def test_who_waits_is_told_that_a_newer_configuration_is_refused() -> None:
    core = running(config_map("p: 198.18.1.0/32"), service("a"), service("b"))
    assert core.pending["default/b"].error == "no available IPs"
    (stale,) = core.set_config(ConfigMap(data={"config": "address-pools: 7"}))
    assert stale.event is not None
    assert stale.event.message.endswith(
        "; the last good configuration stays in force until the controller is restarted"
    )
    (step,) = settle(core)
    assert [cause_of(event.message) for event in step.events] == [
        'Failed to allocate IP for "default/b": no available IPs; the present text of ConfigMap config is refused'
    ]
    core.set_config(ConfigMap(data={"config": "address-pools: [8]"}))
    assert [step.events for step in settle(core)] == [()], "once, not per attempt"
    core.set_config(None)
    assert [event.message for step in settle(core) for event in step.events] == [
        'Failed to allocate IP for "default/b": no available IPs; ConfigMap config is missing. Create an IPAddressPool '
        "and an advertisement in namespace metallb-system, or a ConfigMap there whose key config has address-pools."
    ]


def test_a_status_that_another_controller_overwrote_keeps_its_address() -> None:
    core = running(SMALL, service("a"), service("b"))
    theirs = ["203.0.113.7", {"hostname": "elsewhere.example"}]
    core.set_service(service("a", ingress=theirs))
    core.set_service(service("c"))
    steps = {step.service.metadata.name: step for step in settle(core)}
    assert str(steps["a"].outcome.address) == "198.18.1.0"
    assert (steps["a"].write, steps["a"].others) == (True, ("203.0.113.7", "elsewhere.example"))
    assert steps["c"].outcome.error == "no available IPs"
    core.set_service(service("a"))
    core.remove_service("default/b")
    core.set_service(service("b", loadBalancerIP="198.18.1.0"))
    assert addresses(settle(core))["a"] == "198.18.1.0", "an empty status is filled again, as ever"


def test_what_a_status_showed_before_the_first_address_is_no_contest() -> None:
    core = Reconciler()
    core.set_service(service("a", ingress=["203.0.113.7"]))
    core.set_synced()
    core.set_config(SMALL)
    (step,) = settle(core)
    assert (str(step.outcome.address), step.write, step.others) == ("198.18.1.0", True, None)
    core.record_written(step.service, step.outcome.ingress)
    core.set_service(service("a", ingress=["203.0.113.7"], annotations={"late": "event"}))
    (step,) = settle(core)
    assert (step.write, step.others) == (True, None), "the watch has yet to show the address"


def test_any_other_text_in_place_of_a_requested_address_is_a_contest() -> None:
    wanted = {"loadBalancerIP": "198.18.1.0"}
    core = running(SMALL, service("a", **wanted))
    for ingress, others in (
        (["198.18.1.1"], ("198.18.1.1",)),
        (["198.18.1.0", "203.0.113.7"], ("203.0.113.7",)),
        ([], ()),
    ):
        core.set_service(service("a", ingress=ingress, **wanted))
        (step,) = settle(core)
        assert (str(step.outcome.address), step.write, step.others) == ("198.18.1.0", True, others)
    core.set_service(service("a", ingress=["198.18.1.0"], loadBalancerIP="198.18.1.1"))
    (step,) = settle(core)
    assert (str(step.outcome.address), step.others) == ("198.18.1.1", None), "the user asks for another"


def test_an_overwritten_address_is_kept_after_a_restart() -> None:
    core = Reconciler()
    core.set_service(service("a"))
    core.set_service(service("z", ingress=["203.0.113.7"], annotations={RESERVED: "198.18.1.0"}))
    core.set_synced()
    core.set_config(SMALL)
    steps = settle(core)
    assert addresses(steps) == {"z": "198.18.1.0", "a": "198.18.1.1"}
    assert steps[0].others == ("203.0.113.7",)


def test_what_is_still_wrong_is_told_again_in_the_same_words() -> None:
    core = running(config_map("p: 198.18.1.0/32"), service("a"), service("b"))
    assert [
        (about and about.metadata.name, cause_of(event.message)) for about, event in core.reminders()
    ] == [("b", 'Failed to allocate IP for "default/b": no available IPs')]
    (stale,) = core.set_config(ConfigMap(data={"config": "address-pools: 7"}))
    (step,) = settle(core)
    assert [event for _, event in core.reminders()] == [stale.event, *step.events]
    core.set_config(SMALL)
    settle(core)
    assert list(core.reminders()) == []


def test_the_second_address_of_a_dual_stack_status_is_no_contest() -> None:
    core = Reconciler()
    core.set_config(config_map("p: 198.18.1.0/31", "six: 2001:2::100/128"))
    core.set_service(service("a", ingress=["198.18.1.0", "2001:2::100"]))
    core.set_synced()
    settle(core)
    core.set_service(service("a", ingress=["198.18.1.0", "2001:2::100"], annotations={"late": "event"}))
    assert [(step.write, step.others) for step in settle(core)] == [(True, None)]


def test_an_address_that_the_service_gave_up_was_not_taken_by_others() -> None:
    core = running(SMALL, service("a"))
    for _ in range(3):
        core.set_service(service("a", type="ClusterIP"))
        for step in settle(core):
            assert (step.outcome.address, step.others) == (None, None)
        core.set_service(service("a"))
        (step,) = settle(core)
        assert (str(step.outcome.address), step.write, step.others) == ("198.18.1.0", True, None)
        write(core, step)
        settle(core)
