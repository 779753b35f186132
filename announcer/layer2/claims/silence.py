"""Decides whether the silence after a probe means that the address is free. Pure."""

from collections.abc import Collection
from typing import Final

from announcer.layer2.claims.claim import Claim
from announcer.layer2.claims.states import (
    Reason,
)
from announcer.layer2.segment.linkprobes import LinkProbes
from announcer.layer2.segment.membertable import MemberTable

ALONE_S: Final = 1.0
"""How long to probe for an address before taking it, if there is no member or gateway to test the link against.

A higher value delays every address of a lone node. A lower one gives an existing owner less time to reply.
"""
LONELY_S: Final = 5.0
"""How long to probe for an address before taking it, if neither members nor the gateway show signs of life.

This node's own link may have failed, so it also requires a frame from some other host within this time. With a lower
value, a quiet segment may carry no such frame. A higher one delays the takeover.
"""
DEAF_S: Final = 2.5
"""A node that waits for another host counts as cut off if no neighbour has replied for this long.

It spans two rounds of link probes. With a lower value, a lost frame would restart the count of that host's silence.
"""


def can_hear(members: MemberTable, link_probes: LinkProbes, home: Collection[int], now: float) -> bool:
    """Whether a foreign host's reply would have arrived lately on one of the interfaces `home`.

    Without a neighbour to probe, any frame since the interface came up is enough. A switch port may have a carrier
    for 30 s before it forwards.
    """
    expected = [index for index in home if link_probes.expects_reply(index)]
    if not expected:
        return any(link_probes.has_received(index) for index in home)
    proven = any(link_probes.proved_since(index, now - DEAF_S) for index in expected)
    return proven or _hears_only_hosts(members, link_probes, expected, now)


def reason_to_announce(
    members: MemberTable, link_probes: LinkProbes, home: Collection[int], claim: Claim, now: float
) -> Reason | None:
    """Return the reason to announce an address whose probes on the interfaces `home` got no reply, or None to wait."""
    proven = {index for index in home if link_probes.proved_since(index, claim.started)}
    expected = {index for index in home if link_probes.expects_reply(index)}
    waited = now - claim.since >= ALONE_S
    if proven and expected <= proven:
        return Reason.SILENCE
    if waited and proven:
        # Announce although only some of the interfaces are known to work. A reachable owner would have replied on
        # those.
        return Reason.LINK_NOT_PROVEN
    if (waited and not expected) or (
        now - claim.since >= LONELY_S and _hears_only_hosts(members, link_probes, expected, now)
    ):
        return Reason.ALONE
    return None


def probing_is_futile(
    members: MemberTable, link_probes: LinkProbes, home: Collection[int], claim: Claim, now: float
) -> bool:
    """Whether probing for the address is pointless, because no neighbour replies on any interface in `home`."""
    # On such links, unanswered probes allow a takeover only in one case: see LONELY_S.
    return all(map(link_probes.is_silent, home)) and not (
        now - claim.since >= LONELY_S and _hears_only_hosts(members, link_probes, home, now)
    )


def _hears_only_hosts(
    members: MemberTable, link_probes: LinkProbes, silent: Collection[int], now: float
) -> bool:
    """Whether ordinary hosts' frames have recently arrived on the `silent` interfaces, but none from live members.

    `silent` are the interfaces on which no neighbour replies to probes. If hosts' frames arrive, the link works, and
    at most the gateway has failed. If nothing arrives, the link may be dead, and the addresses may have other owners.
    """
    return not any(members.hears_members(index, now) for index in silent) and any(
        link_probes.noticed_since(index, now - LONELY_S) for index in silent
    )
