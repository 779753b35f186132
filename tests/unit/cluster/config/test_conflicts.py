"""Objects that contradict each other cost work and errors in proportion to their number."""

import cProfile
from functools import partial
from itertools import product

import pytest

from cluster.config.model import BgpAdvertisement
from cluster.config.resources.conflicts import Conflicts, Nodes, preference_claim
from tests.resources import aliases, bgp, peer, pool, sources


def rack(number):
    return f"nodeSelectors: [{{matchLabels: {{rack: r{number}}}}}]"


def own_pool(number):
    return pool(name=f"p{number}", addresses=f"198.19.{number}.0/24")


SHAPES = {
    "preferences": (1, lambda n: [bgp(f"localPref: {n}", f"b{n}")]),
    "preferences by rack": (0, lambda n: [bgp(f"localPref: {n}, {rack(n)}", f"b{n}")]),
    "preferences by peer": (0, lambda n: [bgp(f"localPref: {n}, peers: [p{n}]", f"b{n}")]),
    "one range": (1, lambda n: [pool(name=f"p{n}", addresses="198.18.9.0/24")]),
    "one router": (1, lambda n: [peer(name=f"p{n}")]),
    "one router by rack": (0, lambda n: [peer(rack(n), f"p{n}")]),
    "one alias": (1, lambda n: [aliases("{name: quiet, value: '1:2'}", f"c{n}")]),
    "unknown aliases": (1, lambda n: [own_pool(n), bgp("communities: [later]", f"b{n}")]),
    "wide aggregates": (
        1,
        lambda n: [own_pool(n), bgp(f"aggregationLength: 8, ipAddressPools: [p{n}]", f"b{n}")],
    ),
}


@pytest.mark.parametrize("shape", SHAPES)
def test_ten_times_the_objects_are_ten_times_the_work_and_one_error_each(shape):
    errors, make = SHAPES[shape]
    calls = []
    for count in (20, 200):
        made = sources(pool(), *(each for n in range(count) for each in make(n)))
        profile = cProfile.Profile()
        found = profile.runcall(made.validate_resources).errors
        assert len(found) == len({each.name for each in found}) == errors * count
        calls.append(sum(each.callcount for each in profile.getstats()))
    assert calls[1] <= 11 * calls[0]


def test_the_index_finds_what_speakers_call_a_contradiction():
    every = [
        BgpAdvertisement(length, preference, peers=frozenset(peers), as_path_prepend=prepend)
        for length, preference, prepend, peers in product((24, 32), (0, 1), (0, 1), ("", "a", "b", "ab"))
    ]
    for one, other, version in product(every, every, (4, 6)):
        conflicts = Conflicts(partial(preference_claim, [version]), Nodes(()))
        conflicts.add("one", one)
        assert (conflicts.check_and_track(other) == "one") == one.contradicts(other, version)
