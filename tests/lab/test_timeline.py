"""After a random storm of faults, `vipring timeline` agrees with the packet record, although some clocks are wrong."""

from __future__ import annotations

import copy

import pytest

from tests.lab.storm import WRONG_CLOCK_S, Storm, stormy_lab
from tests.lab.storm_checks import WITHIN_S, check_deaths, compare
from tests.seed import chosen_seed

pytestmark = pytest.mark.alone


@pytest.mark.timeout(240)
async def test_after_a_short_storm_no_move_is_missing_or_invented():
    async with stormy_lab(nodes=4, services=12, seed=chosen_seed()) as storm:
        # One speaker lives through it all, so nothing is excused.
        owners = [vip.owner for vip in (await storm.stage.status("n1")).vips]
        spared, *others = storm.rng.sample(storm.stage.nodes, 4)
        others.sort(key=owners.count, reverse=True)
        await storm.play(["power_off"], others[:1])
        await storm.play(storm.rng.sample(Storm.FAULTS[1:], len(Storm.FAULTS) - 1), others)
        timeline, wire = await storm.both()
        text = await storm.timeline()
        events = (await storm.lab.api.get("/api/v1/namespaces/default/events", dict))["items"]
    print(text)
    timeline["unwitnessed"] = []
    verdict = compare(timeline, wire)
    print(f"{len(wire)} moves, off by at most {max(verdict.errors_s) * 1000:.1f} ms; {spared} was spared")
    assert not verdict.problems, "\n".join([*verdict.problems, *storm.frames(verdict.problems)])
    assert verdict.excused == 0
    assert len(verdict.errors_s) > 20
    assert check_deaths(storm, timeline) > 0
    offsets = {each["node"]: each["clock_offset_s"] for each in timeline["speakers"]}
    assert offsets["n1"] > WRONG_CLOCK_S - 1
    assert abs(offsets["n2"]) < WITHIN_S
    assert f"{others[0]} stopped answering" in text
    assert any(
        f'taken over from "{others[0]}": {others[0]} stopped answering' in each["message"] for each in events
    )

    # The comparison can fail. No other move is near an address's first one.
    index = next(index for index, move in enumerate(timeline["moves"]) if move["to"] is not None)
    for word, spoil in (
        ("missing", lambda moves: moves.pop(index)),
        ("invented", lambda moves: moves.append(moves[index])),
        ("missing", lambda moves: moves[index].update(at=moves[index]["at"] + 2 * WITHIN_S)),
        ("wrong former owner", lambda moves: moves[index].update({"from": "n9"})),
    ):
        spoiled = copy.deepcopy(timeline)
        spoil(spoiled["moves"])
        assert compare(spoiled, wire).problems[0].startswith(word)


@pytest.mark.slow(seconds=180)
@pytest.mark.timeout(900)
async def test_after_a_long_storm_on_all_nodes_what_is_missing_is_said_to_be_unwitnessed():
    async with stormy_lab(nodes=5, services=30, seed=chosen_seed()) as storm:
        matched, contested, deaths = [], 0, 0
        for _ in range(8):
            await storm.play(storm.rng.choices(Storm.FAULTS, k=6), storm.stage.nodes)
            timeline, wire = await storm.both()
            verdict = compare(timeline, wire)
            print(
                f"{len(wire)} moves: {len(verdict.errors_s)} match, {verdict.excused} unwitnessed, "
                f"{verdict.contested} contested"
            )
            assert not verdict.problems, "\n".join(
                [*verdict.problems, *storm.frames(verdict.problems), await storm.timeline("--since=1m")]
            )
            matched += verdict.errors_s
            contested += verdict.contested
            deaths += check_deaths(storm, timeline)
    print(f"off by at most {max(matched) * 1000:.1f} ms; {deaths} times without an owner checked")
    assert len(matched) > max(300, contested), "too few moves were compared one to one"


@pytest.mark.slow(seconds=30)
@pytest.mark.timeout(180)
async def test_the_death_of_a_node_that_was_silent_before_is_explained():
    async with stormy_lab(nodes=3, services=1, seed=0) as storm:
        lab, stage = storm.lab, storm.stage
        (owner,) = (vip.owner for vip in (await stage.status("n1")).vips)
        others = [node for node in stage.nodes if node != owner]
        await lab.disconnect(owner)
        await stage.ring_is(others, 30)
        await lab.connect(owner)
        await storm.settled()
        await lab.power_off(owner)
        await stage.ring_is(others, 30)
        text = await storm.timeline()
    print(text)
    assert f"{owner} had been silent in the last 10 min" in text
