"""Maps become few elements, and a change writes only those that differ.

tests/lab/support/relay/bucket_cases.py reads them with the rules.
"""

import random
from array import array

import pytest

from announcer.relay.messages import BUCKETS, HOP_BITS, BucketMap
from announcer.relay.ruleset.buckets import BucketMaps


def hops_among(neighbours: int) -> list[int]:
    """A target and a next hop for each bucket."""
    rng = random.Random(neighbours)
    return [rng.randint(1, neighbours) | rng.randint(1, neighbours) << 2 * HOP_BITS for _ in range(BUCKETS)]


def write(maps: BucketMaps, hops: list[int], number: int = 1) -> tuple[set, set]:
    """The keys that are deleted, and those that are added."""
    maps.stage(BucketMap(4, number, array("I", hops).tobytes()))
    maps.commit(replace=False)
    changes = list(maps.take_changes(whole=False))
    deleted = {(each.name, key) for each in changes for key in each.delete}
    return deleted, {(each.name, key) for each in changes for key, _ in each.add}


@pytest.mark.parametrize(("neighbours", "most"), [(1, 5), (4, 530), (16, 1060), (200, 2460)])
def test_a_map_has_few_elements_and_leaves_none(neighbours, most):
    maps = BucketMaps()
    _, added = write(maps, hops_among(neighbours))
    assert len(added) <= most
    assert write(maps, []) == (added, set())


def test_when_a_neighbour_goes_the_others_keep_their_codes():
    maps = BucketMaps()
    hops = hops_among(200)
    write(maps, hops)
    after = [each + 1 if each % 2**HOP_BITS == 7 else each for each in hops]
    moved = sum(old != new for old, new in zip(hops, after, strict=True))
    deleted, added = write(maps, after)
    assert 0 < len(added) <= moved
    assert len(deleted - added) == 1
