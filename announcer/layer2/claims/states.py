"""The states of a claim, the reasons for its transitions, and its outputs.

This node has one claim for each address that it should own or still has to hand over.
announcer/layer2/claims/transitions.py lists the transitions. docs/internals/layer2.md#claims describes the protocol,
and docs/internals/failover.md illustrates its cases.
"""

from enum import IntEnum
from typing import Final, NamedTuple

ANYONE: Final = bytes(4)
"""The successor while this speaker shuts down: any member that probes for the address may take it over."""


class State(IntEnum):
    """The state of a claim. The values are part of the encoding of events."""

    IDLE = 0
    """No claim: another node owns the address, or none does."""
    ASKING = 1
    """This node probes for the address and does not answer for it."""
    ANNOUNCING = 2
    HELD = 3
    """This node is elected, but a member that answers for the address has not released it."""
    HANDING_OVER = 4
    """Another node is elected. This node answers until that node does."""
    CONFLICTED = 5
    """A conflicting host answers for the address."""


ANSWERING: Final = (State.ANNOUNCING, State.HANDING_OVER)
"""The states in which this node answers for the address."""


class Reason(IntEnum):
    """Why a claim changed its state. The values are part of the encoding of events."""

    WANTED = 0
    SILENCE = 1
    """Nobody replied for the address, and a neighbour proved that the link works."""
    ALONE = 2
    """Nobody replied for the address, and no member or gateway is available to confirm that the link works."""
    TOLD_TO = 3
    """The previous owner released the address to this node."""
    HOLDER_ANSWERS = 4
    OTHER_ASKS = 5
    """A higher-ranked member probes for the address too."""
    OTHER_ANNOUNCES = 6
    STRANGER_ANSWERS = 7
    LINK_NOT_PROVEN = 8
    """Neither a member nor the gateway replies to probes, so this node's link may have failed.

    With the state ANNOUNCING, it means that they reply on only some of the address's interfaces.
    """
    NOT_OURS = 9
    TAKEN_OVER = 10
    NOT_TAKEN = 11
    """The successor was asked to take the address over, but its gratuitous ARP or NDP frame did not arrive in time."""
    FENCED = 12
    """The responder or the speaker stalled, so the claim may be outdated."""
    HOLDER_SILENT = 13
    LINK_DOWN = 14
    """The interfaces for the address are down on this node."""
    SUCCESSOR_UNHEARD = 15
    """The handover has timed out, because the successor's frames do not arrive on the address's segment."""


class Changed(NamedTuple):
    """A claim has changed its state.

    `holder` is a hashed name, or empty if no member holds the address. `mac` is the conflicting host's in state
    CONFLICTED.
    """

    address: bytes
    state: State
    reason: Reason
    holder: bytes
    mac: bytes = b""


class Announce(NamedTuple):
    """Answer for the address from now on."""

    address: bytes


class Silence(NamedTuple):
    """Stop answering for the address."""

    address: bytes


class Reannounce(NamedTuple):
    """Announce the address again, because another member may announce it too."""

    address: bytes


class TellMembers(NamedTuple):
    """Requests extra gratuitous frames for the address, to reach a previous owner whose link is briefly down."""

    address: bytes


class Alarm(NamedTuple):
    """Reports that something other than a member's responder answers for an address or announces it, from `mac`.

    Whether `mac` is or was a member's is looked up later, when the alarm is reported. Searching thousands of MACs for
    every frame of a conflicting host would be too slow.
    """

    address: bytes
    mac: bytes
    marked: bool = False
    """Whether the frame has a speaker's signature that seems to be made with another secret than this ring's."""


type ClaimOutput = Changed | Announce | Silence | Reannounce | TellMembers | Alarm
