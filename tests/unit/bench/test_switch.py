"""The judging of a move from MetalLB and back."""

from datetime import datetime

import pytest
from msgspec.structs import replace

from bench.switch import __main__ as command
from bench.switch import report
from bench.switch.results import Change, Command, Gap, Leg, State, Trip
from bench.switch.router import parse

ALL = "198.19.200.10"
LOCAL = "198.19.200.11"
BEFORE = State({"cluster": ALL}, {f"{ALL}/32": {"n1": "local preference 100"}}, ["n1"])
START = [Change(0, ALL, ("n1", "n2", "n3")), Change(0, LOCAL, ("n1", "n2"))]


def leg(*changes: tuple[float, str, str]) -> Leg:
    later = [Change(at, address, tuple(nodes.split())) for at, address, nodes in changes]
    return Leg(
        commands=[], seconds=60, changes=START + later, requests={"a": (1, 9)}, connections={}, after=BEFORE
    )


def trip(back: Leg) -> Trip:
    return Trip(case="helm-ebgp", commit="0123456789", versions="", before=BEFORE, legs={"back": back})


def test_nodes_may_lose_their_routes_in_turn() -> None:
    found = leg((1, ALL, "n2 n3"), (5, ALL, "n1 n2 n3"), (6, ALL, "n1 n2"), (8, ALL, "n1 n2 n3"))
    assert found.absences() == [Gap(1, 5, "n1"), Gap(6, 8, "n3")]
    assert found.fewest_hops() == {ALL: 2, LOCAL: 2}
    assert trip(found).complaints() == []
    assert "| helm-ebgp | back | 60 s | 2; 2 | never | 4.0 s | 1 of 9 |  | 0123456 |" in report.measured(
        [trip(found)]
    )


def test_a_node_is_absent_until_it_has_all_its_routes() -> None:
    found = leg((1, LOCAL, "n2"), (6, ALL, "n1 n2"), (7, LOCAL, "n1 n2"), (8, ALL, "n1 n2 n3"))
    assert trip(found).complaints() == ["back: n3 lost routes at 6.0 s, before n1 had its routes again"]


def test_an_address_without_a_route_is_a_broken_promise_also_at_the_end() -> None:
    found = leg((1, LOCAL, ""), (1.25, LOCAL, "n1 n2"), (50, LOCAL, ""))
    assert found.unrouted() == [Gap(1, 1.25, LOCAL), Gap(50, 60, LOCAL)]
    assert f"back: {LOCAL} had no route for 0.25 s" in trip(found).complaints()


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"after": replace(BEFORE, addresses={"cluster": LOCAL})}, "addresses changed"),
        ({"after": replace(BEFORE, paths={f"{ALL}/32": {"n1": "local preference 0"}})}, "paths changed"),
        ({"after": replace(BEFORE, bfd=[])}, "bfd changed"),
        ({"commands": [Command("helm rollback", 0, 1, 1)]}, "ended with 1"),
        ({"unrest": "speaker is not rolled out"}, "not rolled out"),
    ],
)
def test_the_cluster_must_end_as_it_began(change: dict[str, object], said: str) -> None:
    (complaint,) = trip(replace(leg(), **change)).complaints()
    assert said in complaint


def test_an_interrupted_run_reports_the_cases_that_had_ended(tmp_path, monkeypatch, capsys) -> None:
    def run(_args, _scratch, trips: list[Trip]) -> None:
        trips.append(trip(leg()))
        raise KeyboardInterrupt

    (tmp_path / "chart").mkdir()
    (tmp_path / "chart/Chart.yaml").touch()
    (tmp_path / "speaker.tar").touch()
    monkeypatch.setattr(command, "run", run)
    monkeypatch.setattr(command, "end_as_interrupted", lambda: None)
    assert command.main([f"--metallb={tmp_path}"]) == 130
    assert "| helm-ebgp | back |" in capsys.readouterr().out


def test_the_kernels_events_become_changes() -> None:
    text = (
        f"[2026-01-01T00:00:01.500000] {ALL} nhid 9 proto bgp metric 20 "
        "\\\tnexthop via 198.18.0.12 dev eth0 weight 1 \\\tnexthop via 198.18.0.11 dev eth0 weight 1 \n"
        "[2026-01-01T00:00:01.600000] 198.19.1.0/24 dev far0 proto kernel\n"
        f"[2026-01-01T00:00:02.000000] Deleted {ALL} nhid 7 via 198.18.0.11 dev eth0 proto bgp metric 20 \n"
    )
    began = datetime.fromisoformat("2026-01-01T00:00:00").timestamp()
    found = parse(text, {"198.18.0.11": "n1", "198.18.0.12": "n2"}, [ALL], began)
    assert found == [Change(1.5, ALL, ("n1", "n2")), Change(2.0, ALL, ())]
