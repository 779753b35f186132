"""Upper bounds for the sizes of a node's collections, so that simulations detect leaks early."""

from collections.abc import Mapping

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig

_TIMED = ("suspicions", "streams in", "streams out", "relayed pings", "claims")
"""The keys of `SwimNode.sizes` for the collections in which every entry has its own timer."""

_TICKS = 6
"""A node's fixed timers: probe interval, gossip, state exchange, decompression, metadata, and the running probe."""

_LANE_TICKS = 5
"""The number of the heartbeat failure detector's timers.

They send heartbeats, ICMP retries, messages to single members, forwarded failure declarations, and pings to dead
members.
"""

_WATCHES_MAX = 35
"""The most members that one node monitors: normally three, plus up to 32 whose own monitors may have died."""

_HEALED_MAX = 256
"""The maximum number of dead members that a node keeps pinging."""

_ANSWERS_TAKEN_S = 3.0
"""How long a ping of the heartbeat failure detector stays pending."""


def allowed(config: SwimConfig, names: int, sizes: Mapping[str, int]) -> dict[str, int]:
    """Return the upper bound for each entry of `SwimNode.sizes`.

    Args:
        config: the node's settings.
        names: how many members the ring has ever had.
        sizes: the node's current sizes, since some bounds depend on other entries.
    """
    others = max(1, names - 1)
    timed = {what: sizes[what] for what in _TIMED}
    # Each entry of the collections in `timed` needs a timer that removes it. So a negative `spare` reveals a leak.
    spare = sizes["deadlines"] - sum(timed.values())
    limits = {
        "suspicions": others,
        "streams in": config.max_streams,
        "streams out": config.max_streams,
        "relayed pings": config.max_relays,
        "claims": others,
    }
    bounds = {what: max(0, min(limits[what], timed[what] + spare)) for what in _TIMED}
    bounds |= {
        "deadlines": sum(timed.values()) + _TICKS + (_LANE_TICKS if config.fast_lane is not None else 0),
        # One queued message about each member, plus this node's own refutation.
        "broadcasts": names + 1,
        "user broadcasts": 0,
        "outputs": 0,
        "sources refused": 256,
        "peers with a key": others,
        "members": min(names, config.max_members),
        "former members": min(others, 1024),
        "forgotten members": min(others, 1024),
        "joins waiting": names,
        "expansions": sizes["streams in"] + sizes["streams out"],
        "stream bytes": config.max_buffered_bytes if sizes["streams in"] + sizes["streams out"] else 0,
    }
    return bounds if config.fast_lane is None else bounds | _of_lane(config.fast_lane, others)


def _of_lane(lane: FastLaneConfig, others: int) -> dict[str, int]:
    watches = min(_WATCHES_MAX, others)
    healed = min(_HEALED_MAX, others)
    # Bound the pending pings. A node that catches up after a delay may send heartbeats twice per interval. Each time,
    # it sends up to five pings per monitored member: one direct, two indirect, and one to each of the two
    # intermediaries. Dead members are pinged four times a second.
    rounds = 2 * round(_ANSWERS_TAKEN_S / lane.pace_s + 1)
    return {
        "watches": watches,
        "open questions": rounds * 5 * watches + round(4 * _ANSWERS_TAKEN_S + 1) * healed,
        "silences": min(256, others),
        "members heard": others,
        "join times": others,
        "members asked after": healed,
        # Each failure declaration or refutation is sent four times within ten heartbeat intervals.
        "direct messages": 4 * (others + 2),
    }
