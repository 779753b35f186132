"""The soak's schedules, and its verdicts on growth, logs and rules. tests/kube/test_soak.py plays rounds."""

import mmap
import os

import msgspec
import pytest

from chaos.errors import ChaosError
from chaos.soak import growth, logs, objects, schedule
from chaos.soak.__main__ import parse
from chaos.soak.growth import Sample, Usage
from chaos.soak.rules import Tables


def steps(*, routed):
    return [step for number in range(300) for step in schedule.draw(1, number, routed=routed).steps]


def test_a_round_depends_only_on_its_seed_and_number():
    assert schedule.draw(1, 5, routed=True) == schedule.draw(1, 5, routed=True)
    assert len({schedule.draw(seed, number, routed=True).steps for seed in (1, 2) for number in (1, 2)}) == 4


def test_every_action_is_drawn_and_those_of_bgp_only_with_it():
    assert {step.action for step in steps(routed=True)} == schedule.ACTIONS.keys()
    assert not [step for step in steps(routed=False) if schedule.ACTIONS[step.action].routed]
    assert not [step for step in steps(routed=False) if step.target in objects.BGP_SERVICES]


def test_nothing_restarts_the_spared_speaker():
    fatal = {"power-cut", "kill", "kill-bfd", "terminate", "freeze", "update", "recreate-node"}
    assert {step.target for step in steps(routed=True) if step.action in fatal} == {"n2", "n3", "n4"}
    rounds = [schedule.draw(1, number, routed=True) for number in range(100)]
    assert {each.moved_node for each in rounds if each.move == "restart"} == {"n2", "n3", "n4"}


def test_tenants_have_new_names_and_addresses():
    services = [each for number in range(1, 681) for each in objects.tenant_services(number).items()]
    assert len({key for key, _ in services}) == len({spec.address for _, spec in services}) == len(services)


def test_a_stored_schedule_is_read_as_it_was_drawn(tmp_path):
    rounds = [schedule.draw(7, number, routed=number > 10) for number in range(30)]
    lines = b"".join(msgspec.json.encode(each) + b"\r\n\r\n" for each in rounds)
    (tmp_path / "schedule").write_bytes(b"\xef\xbb\xbf" + lines)
    assert schedule.read(tmp_path / "schedule") == rounds


ROUND = '{"number": 1, "routed": false, "move": "restart", "moved_node": "n2", "steps": [{"at": 0, %s}]}'


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "has no round"),
        ("\n[]", "line 2: Expected `object`"),
        (ROUND % '"action": "flood"', "line 1: the action 'flood' is none of power-cut"),
        (ROUND % '"action": "cut", "kind": "wifi"', r"the kind 'wifi' of cut is none of \['both'"),
        (ROUND % '"action": "pause", "target": "n9"', "the target 'n9' of pause is none of"),
        (ROUND % '"action": "tenant", "kind": "x", "target": "n1"', "the kind 'x' of tenant is no number"),
        (ROUND % '"action": "router", "kind": "frozen", "target": "n1"', 'router needs "routed": true'),
        (ROUND.replace("n2", "n1") % '"action": "rotate-secret"', "the moved_node 'n1' of a restart"),
    ],
)
def test_a_wrong_schedule_is_refused(text, message, tmp_path):
    (tmp_path / "schedule").write_text(text)
    with pytest.raises(ChaosError, match=message):
        schedule.read(tmp_path / "schedule")


@pytest.mark.parametrize("minutes", ["0", "-1", "nan", "inf"])
def test_the_duration_is_checked(minutes):
    with pytest.raises(SystemExit):
        parse([f"--minutes={minutes}"])


def test_a_replay_does_not_replace_its_own_schedule():
    assert parse(["--replay=build/soak/schedule.jsonl", "--out=build/soak-again"])
    with pytest.raises(SystemExit):
        parse(["--replay=build/soak/schedule.jsonl"])


def grown(usage_at):
    samples = [Sample(minute * 60, {"speaker": usage_at(minute)}) for minute in range(1, 91)]
    return [each.quantity for each in growth.in_second_half(samples) if each.excessive]


@pytest.mark.parametrize(
    ("usage_at", "expected"),
    [
        (lambda minute: Usage(1, 40_000 + 30 * minute, 40), ["memory without journal, kB"]),
        (lambda minute: Usage(1, 40_000 + 20 * minute, 40), []),
        (lambda minute: Usage(1, 40_000 + 200 * min(minute, 44), 40), []),
        (lambda minute: Usage(1, 40_000 + 30 * minute, 40, journal_kb=10 * minute), []),
        (lambda minute: Usage(1, 40_000 + 5000 * (minute == 90), 40 + minute % 3), []),
        (lambda minute: Usage(1, 40_000, 40 + minute // 60), ["descriptors"]),
        (lambda minute: Usage(1, 40_000, 40, rules=900 + minute % 3 + minute // 10), ["rules"]),
        (lambda minute: Usage(1, 40_000, 11 if minute < 60 else 24, standby=minute < 60), []),
        (lambda minute: Usage(1, 40_000, 24 + minute // 80, standby=minute < 60), ["descriptors"]),
    ],
    ids=[
        "leak",
        "below the limit",
        "first half",
        "journal",
        "noise",
        "descriptor",
        "rules",
        "new role",
        "in one role",
    ],
)
def test_growth(usage_at, expected):
    assert grown(usage_at) == expected


def test_a_run_of_one_round_has_no_verdict_on_growth():
    assert not list(growth.in_second_half([Sample(30, {"speaker": Usage(1, 1, 1)})]))
    assert not list(growth.in_second_half([]))


def test_memory_counts_only_if_it_has_stayed_since_the_last_sample():
    size = 50_000_000
    lowest = growth.LowestMemory()
    before = lowest.take(os.getpid())
    lowest.read()
    with mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_POPULATE):
        assert lowest.take(os.getpid()) < before + size / 2
        lowest.read()
        assert lowest.take(os.getpid()) > before + size / 2


def test_a_restart_is_noticed():
    before, after = (Sample(0, {"speaker": Usage(1, 1, 1), "controller": Usage(n, 1, 1)}) for n in (2, 3))
    assert growth.restarted(before, after) == ["growth: the controller on n1 was restarted"]


def test_a_wrong_log_line_is_reported_once_when_it_is_whole(tmp_path):
    log = tmp_path / "n2/metallb-system_speaker-a/speaker/0.log"
    log.parent.mkdir(parents=True)
    reader = logs.Logs(tmp_path)

    def append_and_read_faults(text):
        with log.open("a") as file:
            file.write(text)
        return [each.partition(" has ")[2].partition(":")[0] for each in reader.read_new_faults()]

    assert append_and_read_faults('{"level":"error","event":"leaseExpired"}\n{"level":') == []
    assert append_and_read_faults('"error","op":"run","exception":"Traceback ResponderLostError"}\n') == []
    assert append_and_read_faults('{"op":"run","exception":"Traceback KeyError"}\n') == ["a traceback"]
    assert append_and_read_faults('{"level":"error","event":"library"}\n') == ["a library's error"]
    assert append_and_read_faults("Segmentation fault\n") == ["a line that is no JSON object"]
    assert append_and_read_faults("") == []


def tables(**sets):
    return Tables(1, {("ip", name): frozenset(each) for name, each in sets.items()})


def test_rules_are_compared_without_what_depends_on_history():
    one = ("198.18.1.1",)
    two = ("198.18.1.2",)
    old = tables(client_lists={(*one, "clients_01")}, neighbours={("1", "198.18.0.12")})
    assert not old.differences(tables(client_lists={(*one, "clients_02")}, neighbours={("2", "198.18.0.12")}))
    new = tables(service_addresses={one}, iif_spread={("eth0", *two)})
    old = tables(service_addresses={one}, iif_spread={("eth0", *one)}, iif_lingering={("eth0", *one)})
    assert old.differences(new) == new.differences(old) == {("ip", "iif_spread", "eth0", *two)}
