"""The JSON schema of /journal. Times are seconds since the speaker started, by its monotonic clock."""

from typing import Final

import msgspec

LOGS: Final = ("claims", "local", "sightings", "members", "unannounced")
"""The names of a journal's logs.

They hold this node's announcements, its other events, others' announcements, membership, and unannounced addresses.
Each name is also a query parameter of /journal. Its value is the number of the first entry wanted, or OFF for none.
"""
OFF: Final = "off"
RESTARTING: Final = "restarting"
"""The `NodeEntry.detail` of a member that has left because its Pod is being replaced."""
NO_RELAY: Final = "noRelay"
"""The code in `AddressEntry.waited` for a move that has waited for its silent owner (speaker/decide/takeovers.py)."""


class AddressEntry(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """A journal entry: `node` has `announced` or `withdrawn` an address, or the address is `vacant` (has no owner).

    `previous` is the former owner, and `elected` the time of the election. `reason` comes from the address's claim,
    and is set only in entries about this node. `silent` is when the former owner stopped answering this node's ARP or
    NDP probes for the address. `waited` lists the reasons that delayed the announcement.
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
    """A journal entry about the ring member or BGP peer `name`.

    The log `members` has the events joined, suspect, alive, dead, left, limited and restored. `detail` is the accuser
    for suspect and dead, RESTARTING or empty for left, and a `speaker.journal.causes.Limit` for limited. The log
    `local` has:

    * sessionUp, sessionDown, sessionFailed and stalled.
    * lastHeard: the last sign of life of a member that was then declared dead. `detail` has the reasons that delayed
    the failure declaration, separated by spaces.
    * deaf and hearing: between the two, this node may have missed other nodes' gratuitous ARP.
    * limited and restored of this node, repeated because a client fetches `members` from only a few speakers.
    * waiting: `detail` is what keeps this node from announcing until the next such entry. It is a reason of
    `WaitStatus`, `relay`, or empty for nothing.
    * connectionsReset: dated when this node ended the first connection of the dead node `name`. `detail` has counts by
    `speaker.relay.resetting.resetcounts.ResetKind`, such as `apiServer=3`. `unanswered:2` means that two of the clients
    never answered. It has a colon, because it is not one of the counts that add up to the total.
    """

    at: float
    event: str
    name: str
    detail: str = ""


class UnannouncedEntry(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """A journal entry: from now on, no node announces the address of these Services.

    `reason` is a `speaker.journal.causes.Reason`. If it is empty, the address is announced again, or no Service has it
    any more. The reason noSession speaks only of this node's BGP sessions.
    """

    at: float
    address: str
    reason: str = ""
    services: tuple[str, ...] = ()


class Part[T](msgspec.Struct, frozen=True):
    """Consecutive entries of one journal log, as part of a /journal response."""

    first: int
    """The number of the first entry."""
    since: float
    """The time after which the log is complete. A full log drops its oldest entries."""
    more: bool
    """True if further entries can be fetched."""
    entries: T
    """The entries, each as an array."""


class JournalPage(msgspec.Struct, frozen=True, kw_only=True):
    """One response of /journal."""

    node: str
    """The speaker's node."""
    instance: str
    """Identifies the speaker's process."""
    now: float
    """The seconds since the speaker started. The entries' times are on this clock."""
    wall: float
    """The same moment in Unix time."""
    joined: float | None = None
    """When the speaker joined the ring, and began to observe other nodes."""
    held: dict[str, tuple[str, ...]] | None = None
    """The Services of each address that the speaker announces.

    Set only if requested entries of `claims` have been dropped.
    """
    claims: Part[list[AddressEntry]] | None = None
    """The log of the addresses that this node announced and withdrew. It holds 288 KiB."""
    local: Part[list[NodeEntry]] | None = None
    """The log of this node's BGP sessions, stalls and waits, and of watched members' last signs of life.

    It holds 32 KiB.
    """
    sightings: Part[list[AddressEntry]] | None = None
    """The log of other speakers' announcements, and of addresses without an elected owner. It holds 288 KiB."""
    members: Part[list[NodeEntry]] | None = None
    """The log of membership events. It holds 64 KiB."""
    unannounced: Part[list[UnannouncedEntry]] | None = None
    """The log of when and why no node announced an address.

    It holds 40 KiB, and is returned only on request, as with `unannounced=0`.
    """
    still_unannounced: tuple[UnannouncedEntry, ...] | None = None
    """The last entry of each unannounced address. Set only if requested entries of `unannounced` have been dropped."""
