"""The indexes of members and Pods give the same results after any history as if they were built anew."""

import random
from dataclasses import replace

from election.order import Order
from gossip.member import MemberState
from gossip.meta import Meta
from speaker.ring.compatibility import SpeakerIndex, compatibility_mode
from speaker.ring.members import SpeakerPods
from speaker.ring.table import MemberTable
from tests.seed import chosen_seed
from tests.unit.speaker.builders import our_meta, view
from tests.unit.speaker.ring.builders import METALLB, OURS, pod

METAS = (
    b"",
    our_meta(),
    our_meta(heeds_cordon=True, workers_last=True, gave_up=True),
    our_meta(lossy=True, lossy_peer=7),
    our_meta(eligible=False, order="v0.9", waiting=True, label_inherited=True),
    our_meta(order="v0.9", order_given=True, ignores_label=True),
    our_meta(order_given=True, segments=(b"pool",)),
)
PROGRAMS = (
    *((f"metallb/speaker:{tag}", METALLB) for tag in ("v0.9.3", "v0.10.1", "v0.14.5", "latest", "main")),
    *(("vipring", [*OURS, flag]) for flag in ("--order=v0.9", "--ignore-exclude-lb=always", "--port=1")),
)


def contents(table):
    return {
        name: getattr(each, "groups", each)
        for name, each in vars(table).items()
        if name not in ("_changed", "revision")
    }


def test_the_table_and_the_mode_do_not_depend_on_the_history():
    rng = random.Random(chosen_seed())
    views = {}
    table = MemberTable("own")
    pods = SpeakerPods(own_address="")
    speakers = SpeakerIndex(ring=True)
    for _ in range(1000):
        name = rng.choice("abcd")
        if rng.random() < 0.5:
            state = rng.choice(list(MemberState))
            views[name] = view(f"node-of-{name}", rng.choice("123"), state, meta=rng.choice(METAS))
            table.update(views[name])
        elif rng.random() < 0.3:
            pods.remove_pod(name)
        else:
            pods.set_pod(pod(name, *rng.choice(PROGRAMS), phase=rng.choice(["Running", "Pending", "Failed"])))
        for changed in pods.take_changed().items():
            speakers.set_pod(*changed)
        speakers.set_members(table.metas, table.take_changed())
        flags = {
            key: rng.random() < 0.5
            for key in ("ignores_label", "always_ignores", "inherited", "heeds_cordon", "workers_last")
        }
        flags |= {"flag": rng.choice([None, *Order]), "before": rng.choice(list(Order))}
        metas = {each.name: Meta.decode(each.meta) for each in views.values() if each.state.present}
        assert speakers.mode(**flags) == compatibility_mode(pods.pods(), members=metas, **flags)
        assert contents(table) == contents(MemberTable("own", views.values()))


def test_only_members_that_have_long_been_gone_are_forgotten():
    alive = view("n1", "1")
    recent = replace(view("n2", "2", MemberState.DEAD), since=30.0)
    table = MemberTable(
        "own", [alive, recent, view("n3", "3", MemberState.DEAD), view("n4", "4", MemberState.LEFT)]
    )
    table.forget(before=20.0)
    assert contents(table) == contents(MemberTable("own", [alive, recent]))


def test_the_metadata_of_a_member_is_decoded_once():
    table = MemberTable("own", [view("n1", "1", meta=our_meta())])
    assert Meta.decode(our_meta()) is table.metas["n1"]
