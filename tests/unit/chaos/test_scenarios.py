"""What scenarios do and look at beside the figures of every run, on a stage of cardboard."""

import contextlib
import dataclasses
import random
import signal
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import anyio
import msgspec
import pytest

from chaos.errors import ChaosError
from chaos.family import Family
from chaos.instruments import log_figures, recorder_figures, running
from chaos.instruments.running import Recorder
from chaos.lab.apiserver.faults import Faults
from chaos.lab.errors import LabError
from chaos.lab.network import awkward
from chaos.run_figures import Evidence
from chaos.scenarios import SCENARIOS, api_down, hang, ring_cut
from chaos.scenarios.acts import segment
from chaos.scenarios.bgp_power import flows
from chaos.scenarios.model import ALWAYS
from chaos.scenarios.power_off import turns
from chaos.stage import Scene, Stage
from cluster.errors import UnreachableError
from tests.unit.chaos.records import FAULT, MAC, MACS, VIP, observer, probe, tapped

pytestmark = pytest.mark.slow(seconds=1)

OTHER = "198.18.1.1"
THIRD = "198.18.1.2"


class _Lab:
    """Notes the signals; the responder cannot be stopped where it is told so."""

    def __init__(self, *, stubborn: bool) -> None:
        self.sent: list[tuple[str, signal.Signals]] = []
        self._stubborn = stubborn

    async def kill(self, _node: str, _what: str, number: signal.Signals, *, children: bool = False) -> float:
        if children and self._stubborn:
            raise LabError("the speaker has no children")
        self.sent.append(("responder" if children else "speaker", number))
        return float(len(self.sent))


def scene(owners: dict[str, str], seen: recorder_figures.FrameRecord) -> Scene:
    recorder = cast("Recorder", SimpleNamespace(record=lambda: seen))
    return Scene(
        number=1,
        rng=random.Random(1),
        vip=VIP,
        owners=owners,
        victims=("n2",),
        lasts_s=0.0,
        recorder=recorder,
    )


def stage_of(scene: Scene, lab: _Lab | None = None) -> Stage:
    return cast("Stage", SimpleNamespace(lab=lab, macs=lambda: MACS, scene=scene))


def test_a_stall_is_noted_and_ends() -> None:
    lab = _Lab(stubborn=False)
    stage = stage_of(scene({VIP: "n2"}, recorder_figures.FrameRecord()), lab)
    assert anyio.run(hang.stall, stage, "n2", ("speaker", "responder"), 0.0) == 1.0
    assert stage.scene.stalls == [1.0]
    assert lab.sent == [
        ("speaker", signal.SIGSTOP),
        ("responder", signal.SIGSTOP),
        ("speaker", signal.SIGCONT),
        ("responder", signal.SIGCONT),
    ]


@pytest.mark.parametrize("parts", [("speaker", "responder"), ("responder", "speaker")])
def test_what_was_stopped_goes_on_when_the_other_part_could_not_be_stopped(
    parts: Sequence[hang.Part],
) -> None:
    lab = _Lab(stubborn=True)
    stage = stage_of(scene({VIP: "n2"}, recorder_figures.FrameRecord()), lab)
    with pytest.raises(LabError, match="no children"):
        anyio.run(hang.stall, stage, "n2", parts, 0.0)
    assert lab.sent[-1] == ("speaker", signal.SIGCONT)


def cut(*events: tuple[float, str, str, str]) -> float:
    """Addresses that moved in a cut of 90 s, at n2 with one address, or within 5 s after it.

    n1 is restarted after 45 s, and n3 is off after 60 s.
    """
    seen = dataclasses.replace(
        evidence(tapped(*events)),
        end=FAULT + 95.0,
        owned={VIP: "n2", OTHER: "n1", THIRD: "n3"},
        ended={"n1": FAULT + 45.0, "n3": FAULT + 60.0},
    )
    return ring_cut.look(seen)["moved_in_the_cut"]


def test_in_a_cut_no_address_may_move_but_those_of_nodes_that_end_and_not_before_they_do() -> None:
    kept = [(1.0, "announcement", "n2", VIP), (95.1, "announcement", "n1", VIP)]
    moved_on_purpose = [(46.0, "announcement", "n3", OTHER), (61.0, "announcement", "n1", THIRD)]
    assert cut(*kept, *moved_on_purpose) == 0
    assert cut((89.0, "announcement", "n1", VIP)) == 1
    assert cut((91.0, "announcement", "n1", VIP)) == 1, "when it healed"
    assert cut((44.0, "announcement", "n3", OTHER), (59.0, "announcement", "n1", THIRD)) == 2


def test_another_may_announce_the_new_address_once_its_owner_is_hit() -> None:
    seen = tapped(
        (1.0, "announcement", "n1", VIP), (2.0, "announcement", "n1", VIP), (9.0, "announcement", "n3", VIP)
    )

    def announcers(hit: dict[str, float]) -> int:
        at = {MAC[node]: FAULT + after for node, after in hit.items()}
        return ring_cut.announcers_until_hit(seen, VIP, at, since=FAULT, until=FAULT + 20)

    assert announcers({}) == 2
    assert announcers({"n1": 8.5}) == 1
    assert announcers({"n1": 9.5}) == 2
    assert announcers({"n3": 8.5}) == 2
    assert ring_cut.announcers_until_hit(seen, OTHER, {}, since=FAULT, until=FAULT + 20) == 0


def test_an_alarm_counts_from_the_fault_on_and_by_the_mac_it_names() -> None:
    def entry(at: float, event: str, ip: str, mac: str) -> log_figures.Entry:
        return log_figures.Entry("n1", at, log_figures.LogLine(event=event, ip=ip, mac=mac))

    log = [
        entry(99.0, "foreignAnswer", VIP, "m"),
        entry(101.0, "foreignAnswer", OTHER, "m"),
        entry(101.0, "foreignAnswer", THIRD, "another"),
        entry(101.0, "ownerChanged", THIRD, "m"),
    ]
    assert segment.alarmed(log, {"m"}, since=100.0) == {OTHER}
    assert segment.alarmed(log, {"m"}, since=98.0) == {VIP, OTHER}


def evidence(seen: recorder_figures.FrameRecord | None) -> Evidence:
    return Evidence(
        vip=VIP,
        victim="n2",
        fault=FAULT,
        end=115.0,
        probe=probe(silent_from=0, silent_until=0),
        observer=observer((0, ("n2",))),
        log=(),
        nodes_by_mac=MACS,
        detected_by=(),
        victims=("n2",),
        frames=seen,
        owned={VIP: "n2", OTHER: "n2", THIRD: "n3"},
    )


def test_order_and_rate_are_taken_of_the_lost_addresses() -> None:
    lost = [(0.5, "announcement", "n1", VIP), (0.6, "announcement", "n1", OTHER)]
    second = [(0.7, "announcement", "n1", VIP), (0.8, "announcement", "n1", OTHER)]
    kept = [(0.55, "announcement", "n1", THIRD)] * 5
    assert turns(evidence(tapped(*lost, *kept, *second))) == {"out_of_turn": 0, "frames_in_a_second": 4}
    assert turns(evidence(tapped(lost[0], second[0], lost[1]))) == {"out_of_turn": 1, "frames_in_a_second": 3}
    assert turns(evidence(None)) == {}, "without a record the promise is not reached"


def test_each_family_has_its_own_turns() -> None:
    twin = "2001:2:0:1::1:0"
    seen = tapped(
        (0.5, "announcement", "n1", VIP),
        (0.6, "announcement", "n1", VIP),
        (0.7, "announcement", "n1", twin),
        (0.8, "announcement", "n1", twin),
        (0.9, "announcement", "n1", twin),
    )
    dual = dataclasses.replace(evidence(seen), owned={VIP: "n2", twin: "n2"})
    assert turns(dual) == {"out_of_turn": 0, "frames_in_a_second": 3}


def test_flows_of_living_nodes_that_lose_something_are_counted() -> None:
    every = probe(silent_from=0, silent_until=0)
    lost = {number for number in range(600, 700) if number % 4 in (0, 1)}
    seen = dataclasses.replace(
        every,
        start=msgspec.structs.replace(every.start, sources=(1, 2, 3, 4)),
        answered=tuple(one for one in every.answered if one.number not in lost),
    )
    ways = {1: "n2", 2: "n1", 3: "n3", 4: "n2"}
    found = dataclasses.replace(evidence(None), probe=seen, ways=ways)
    assert flows(found) == {"flows_through_victim": 2, "other_flows_hit": 1}


@pytest.mark.parametrize(
    ("answers", "broken"),
    [
        ([{VIP: 1, OTHER: 1, THIRD: 1}], []),
        ([{VIP: 1}, {OTHER: 1}, {THIRD: 1}], []),
        ([{VIP: 1}, {OTHER: 1}, {}], [f"1 of 3 addresses were answered for by nobody: {THIRD}"]),
        ([{VIP: 2, OTHER: 1, THIRD: 1}], [f"1 of 3 addresses were answered for by several nodes: {VIP}"]),
    ],
)
def test_each_of_all_addresses_is_asked_for_until_somebody_answers(
    answers: list[dict[str, int]], broken: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    left = list(answers)
    open_ones = {VIP, OTHER, THIRD}

    async def ask_once(_run: object, _path: Path, vips: Sequence[str]) -> dict[str, frozenset[str]]:
        assert set(vips) == open_ones
        found = left.pop(0)
        open_ones.difference_update(found)
        return {vip: frozenset(list(MAC.values())[: found.get(vip, 0)]) for vip in vips}

    async def power_off(_node: str) -> float:
        return 0.0

    monkeypatch.setattr(running, "ask_once", ask_once)
    lab = SimpleNamespace(power_off=power_off, observer_exec=None, run_dir=Path("none"))
    played = scene({VIP: "n2", OTHER: "n2", THIRD: "n2"}, recorder_figures.FrameRecord())
    stage = cast("Stage", SimpleNamespace(lab=lab, scene=played))
    assert anyio.run(SCENARIOS["power-off-200"].fault, stage, "n2") == 0.0
    assert played.broken == broken
    assert not left


@pytest.mark.parametrize("away", [True, False])
def test_an_api_server_that_is_taken_away_has_to_refuse(away: bool) -> None:
    async def replace(path: str, faults: Faults, _kind: object) -> None:
        assert (path, faults.down_s) == ("/lab/faults", 30.0)

    async def raw(_method: str, _path: str) -> bytes:
        if away:
            raise UnreachableError("refused")
        return b"{}"

    api = SimpleNamespace(replace=replace, raw=raw)
    stage = cast("Stage", SimpleNamespace(lab=SimpleNamespace(api=api), scene=SimpleNamespace(lasts_s=30.0)))
    wrong = pytest.raises(ChaosError, match="answers while it has to be away")
    with contextlib.nullcontext() if away else wrong:
        assert anyio.run(api_down.take_away, stage) > 0


def test_what_was_kept_from_the_client_is_counted() -> None:
    rule = "ether type arp ether daddr ff:ff:ff:ff:ff:ff arp saddr ip 198.18.1.0/24 counter packets %d bytes 0 drop"
    assert awkward.counted(rule % 0) == 0
    assert awkward.counted(rule % 12) == 12
    assert awkward.counted("Error: No such file or directory") == 0


@pytest.mark.parametrize(
    ("family", "dropped"),
    [
        (Family.IPV4, ["arp saddr ip 198.18.1.0/24"]),
        (Family.IPV6, ["ip6 saddr 2001:2:0:1::1:0/120"]),
        (Family.DUAL, ["arp saddr ip 198.18.1.0/24", "ip6 saddr 2001:2:0:1::1:0/120"]),
    ],
)
def test_a_deaf_client_hears_no_announcement_of_any_family_and_asks_anew(
    family: Family, dropped: list[str]
) -> None:
    ran: list[str] = []

    async def run(host: str, words: Sequence[str]) -> tuple[int, str]:
        assert host == "client"
        ran.append(" ".join(words))
        return 0, ""

    played = scene({VIP: "n2"}, recorder_figures.FrameRecord())
    played.twins = ("2001:2:0:1::1:0",) if family is Family.DUAL else ()
    stage = SimpleNamespace(lab=SimpleNamespace(run=run), scene=played, family=family)
    anyio.run(SCENARIOS["power-off-deaf-host"].before, stage, "n2")
    rules = [words for words in ran if words.startswith("nft table netdev")]
    assert len(rules) == len(dropped)
    assert all(f"{frames} counter drop" in rule for frames, rule in zip(dropped, rules, strict=True))
    assert ran[len(rules) :] == [f"ip neigh del {vip} dev eth0" for vip in (VIP, *played.twins)]


def test_order_and_rate_are_promised_where_they_are_looked_for() -> None:
    late = tapped(*[(0.5, "announcement", "n1", VIP)] * 66, (0.6, "announcement", "n1", OTHER))
    for name, promised, out_of_turn in (
        ("power-off-200", {"out_of_turn"}, 1),
        ("power-off-200-paced", {"out_of_turn", "frames_in_a_second"}, 63),
    ):
        assert SCENARIOS[name].look(evidence(late))["out_of_turn"] == out_of_turn
        assert promised <= SCENARIOS[name].promise.keys()


def test_the_same_is_promised_of_every_family_and_that_no_ipv6_packet_circles() -> None:
    scenario = SCENARIOS["power-off"]
    assert scenario.promised(Family.IPV4) == scenario.promise
    for family in (Family.IPV6, Family.DUAL):
        assert scenario.promised(family) == {**scenario.promise, "circled": 0}


def test_every_scenario_promises_the_right_owners_and_no_writes_at_rest() -> None:
    for name, scenario in SCENARIOS.items():
        assert ALWAYS.keys() <= scenario.promise.keys(), name
        assert all(scenario.promise[one] == 0 for one in ("misplaced", "calm_writes", "rest_writes")), name
