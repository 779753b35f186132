"""The reconciler against a model of an API server that is late, loses events, and is edited by others.

Random walks rather than a shrinking search: the faults of interest need a dozen ordinary steps in a row, which
walks reach and small examples do not. VIPRING_SEED replays one.
"""

import random

from tests.property.reconcile_world import MOVES, STEPS, World
from tests.seed import chosen_seed, given_seed

WALKS = 400


def test_random_walks_keep_addresses_apart_and_come_to_rest() -> None:
    first = chosen_seed()
    walks = WALKS if given_seed() is None else 1
    for seed in range(first, first + walks):
        print(f"VIPRING_SEED={seed}")
        rng = random.Random(seed)
        world = World(rng)
        for move in rng.choices(list(MOVES), list(MOVES.values()), k=STEPS):
            print(move)
            getattr(world, move)()
            world.check()
        world.rest()
        world.settle()
