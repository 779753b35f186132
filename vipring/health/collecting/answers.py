"""Normalises the speakers' status responses, and chooses which speakers to query. Pure."""

from __future__ import annotations

from collections.abc import Container, Iterable

from msgspec.structs import replace

from speaker.status import RANKED, AddressStatus, SpeakerStatus, briefly
from vipring.health.snapshot import PodFacts, Snapshot, Speaker


def current_pods(pods: Iterable[PodFacts]) -> list[PodFacts]:
    """Return one speaker Pod per node, sorted by node. If an update has left two, the new one is chosen."""
    ordered = sorted(pods, key=lambda pod: (not pod.terminating, pod.phase == "Running", pod.created))
    return sorted({pod.node: pod for pod in ordered}.values(), key=lambda pod: pod.node)


def as_brief(answer: SpeakerStatus, now: str = "") -> SpeakerStatus:
    """Reduce any /status response to what /status?view=brief returns: mainly the speaker's own addresses.

    Older speakers do not support `view`. Their responses keep an empty `view` field, and get `now` as their timestamp.
    """
    ring = answer.ring
    members = tuple(member for member in ring.members if member.is_self or member.state != "alive")
    alive = ring.alive if answer.view else sum(member.state == "alive" for member in ring.members)
    return replace(
        answer,
        ring=replace(ring, members=members, alive=alive),
        vips=tuple(briefly(vip) for vip in answer.vips if vip.announcing or vip.owner == answer.node),
        now=answer.now or now,
        routes=(),
        service=None,
        addresses=(),
        unserved=(),
        node_sets=(),
    )


def as_table(answer: SpeakerStatus) -> SpeakerStatus:
    """Convert an older speaker's full /status to the format of /status?view=table, with one row per address.

    The result lacks the list of Services that no node announces. A response from a speaker that supports `view` is
    returned unchanged.
    """
    if answer.view:
        return answer
    rows = {
        vip.address: AddressStatus(vip.address, vip.services, elected=True, owner=vip.owner, since=vip.since)
        for vip in answer.vips
    }
    node_sets: dict[tuple[str, ...], int] = {}
    for route in answer.routes:
        row = rows.get(route.address) or AddressStatus(route.address, route.services)
        node_sets.setdefault(route.nodes, len(node_sets))
        rows[route.address] = replace(
            row,
            routed=True,
            nodes=route.nodes[:RANKED],
            node_count=len(route.nodes),
            node_set=node_sets[route.nodes],
        )
    return replace(
        answer,
        vips=as_brief(answer).vips,
        routes=(),
        addresses=tuple(rows.values()),
        node_sets=tuple(node_sets),
    )


def has_changed(before: SpeakerStatus, after: SpeakerStatus) -> bool:
    """Return whether an address moved or the live member count changed, which outdates other speakers' statuses."""
    return bool(after.view) and (before.last_move, before.ring.alive) != (after.last_move, after.ring.alive)


def table_source(snapshot: Snapshot, last: str, failed: Container[str]) -> Speaker | None:
    """Choose the speaker to fetch the address table from: the one with the most complete view of the cluster.

    Nodes in `failed` rank last. On a tie, the previous choice `last` wins.
    """
    heard = snapshot.heard()
    missed = snapshot.missed()

    def merit(speaker: Speaker) -> tuple[object, ...]:
        status = heard[speaker.node]
        well = (speaker.node not in missed, status.config.loaded, status.api.connected, status.ready)
        return speaker.node not in failed, *well, bool(status.view), status.ring.alive, speaker.node == last

    return max((speaker for speaker in snapshot.speakers if speaker.node in heard), key=merit, default=None)
