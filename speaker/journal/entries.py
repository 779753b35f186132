"""The document of /journal. Times are seconds since the speaker started, by its monotonic clock."""

from __future__ import annotations

from typing import Final, Generic, TypeVar

import msgspec

T = TypeVar("T")

LOGS: Final = ("claims", "local", "sightings", "members")
"""The logs of a journal. Each is also a parameter of /journal: the number of the first entry wanted, or OFF."""
OFF: Final = "off"


class AddressEntry(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """`node` has `announced` an address or `withdrawn` it, or it is `vacant`: the election names no owner.

    `previous` is the former owner, and `elected` the time of the election. `reason` is the claim's, where the node
    reports on itself. `silent` is when the former owner stopped answering this node's probes for the address.
    `waited` are the reasons for which the claim could not announce at once.
    """

    at: float
    event: str
    address: str
    node: str
    reason: str = ""
    services: tuple[str, ...] = ()
    previous: str | None = None
    cause: str = ""
    elected: float | None = None
    silent: float | None = None
    waited: tuple[str, ...] = ()


class NodeEntry(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """An event of the member or BGP peer `name`.

    The log `members` has joined, suspect, alive, dead, left, limited and restored. The log `local` has sessionUp,
    sessionDown, sessionFailed, stalled, and lastHeard: the last sign of life of a member that was then declared dead.
    Between its entries deaf and hearing, this node may have missed other nodes' announcements. It also repeats this
    node's own limited and restored, because a reader fetches `members` from only a few speakers.

    The `detail` of lastHeard has the failure detector's reasons for a late verdict, separated by spaces. That of waiting
    is what keeps this node from announcing until the next such entry: a reason of `WaitStatus`, relay, or empty for nothing.

    The log `local` also has connectionsReset, at the time when this node ended the first connection of the dead node `name`.
    Its `detail` has words such as `apiServer=3`, which count them by `speaker.relay.resetting.resetcounts.Target`.
    With the word `unanswered:2`, two of their clients never answered.
    It has a colon, because 0.5.0 adds up all words with `=`.
    """

    at: float
    event: str
    name: str
    detail: str = ""


class Part(msgspec.Struct, Generic[T], frozen=True):
    """Entries of one log, numbered from `first`. No entry after the time `since` was dropped. `more` follow."""

    first: int
    since: float
    more: bool
    entries: T


class JournalPage(msgspec.Struct, frozen=True, kw_only=True):
    """One answer. `instance` differs after a restart. `now` and `wall` (seconds since 1970) are the same moment.

    `joined` is when the speaker joined the ring, and began to witness other nodes. `held` has the addresses that it
    announces, with their Services. It is sent only when entries of `claims` that the reader wanted are gone.
    """

    node: str
    instance: str
    now: float
    wall: float
    joined: float | None = None
    held: dict[str, tuple[str, ...]] | None = None
    claims: Part[list[AddressEntry]] | None = None
    local: Part[list[NodeEntry]] | None = None
    sightings: Part[list[AddressEntry]] | None = None
    members: Part[list[NodeEntry]] | None = None
