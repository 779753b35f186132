"""What the collector makes of Pods and answers, and whom it asks. Pure."""

from __future__ import annotations

from collections.abc import Container, Iterable

from msgspec.structs import replace

from speaker.status import RANKED, AddressStatus, SpeakerStatus, briefly
from vipring.health.snapshot import PodFacts, Snapshot, Speaker


def current_pods(pods: Iterable[PodFacts]) -> list[PodFacts]:
    """One speaker for each node, by the node's name. The new one counts where an update has left two."""
    ordered = sorted(pods, key=lambda pod: (not pod.terminating, pod.phase == "Running", pod.created))
    return sorted({pod.node: pod for pod in ordered}.values(), key=lambda pod: pod.node)


def as_brief(answer: SpeakerStatus, now: str = "") -> SpeakerStatus:
    """The brief view of any answer. That of an earlier version keeps its empty `view`, and gets `now` as its clock."""
    ring = answer.ring
    members = tuple(each for each in ring.members if each.is_self or each.state != "alive")
    alive = ring.alive if answer.view else sum(each.state == "alive" for each in ring.members)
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
    """The view `table`, also from the full document of an earlier version. That has no unserved Services."""
    if answer.view:
        return answer
    rows = {
        vip.address: AddressStatus(vip.address, vip.services, elected=True, owner=vip.owner, since=vip.since)
        for vip in answer.vips
    }
    node_sets: dict[tuple[str, ...], int] = {}
    for route in answer.routes:
        row = rows.get(route.address) or AddressStatus(route.address, route.services)
        rows[route.address] = replace(
            row,
            routed=True,
            nodes=route.nodes[:RANKED],
            node_count=len(route.nodes),
            node_set=node_sets.setdefault(route.nodes, len(node_sets)),
        )
    return replace(
        answer,
        vips=as_brief(answer).vips,
        routes=(),
        addresses=tuple(rows.values()),
        node_sets=tuple(node_sets),
    )


def has_changed(before: SpeakerStatus, after: SpeakerStatus) -> bool:
    """Whether a speaker has seen something between two answers that makes those of the others outdated."""
    return bool(after.view) and (before.last_move, before.ring.alive) != (after.last_move, after.ring.alive)


def teller(snapshot: Snapshot, last: str, failed: Container[str]) -> Speaker | None:
    """The speaker whose view of the cluster is the most complete. Among equals, the node `last` keeps the job."""
    heard, missed = snapshot.heard(), snapshot.missed()

    def merit(speaker: Speaker) -> tuple[object, ...]:
        status = heard[speaker.node]
        well = (speaker.node not in missed, status.config.loaded, status.api.connected, status.ready)
        return speaker.node not in failed, *well, bool(status.view), status.ring.alive, speaker.node == last

    return max((each for each in snapshot.speakers if each.node in heard), key=merit, default=None)
