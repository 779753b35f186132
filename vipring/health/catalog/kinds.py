"""The properties that a kind of finding has."""

from enum import Enum, Flag, auto
from typing import Final, Literal, NamedTuple

type Severity = Literal["error", "warning", "note"]
"""A finding's severity: clients are affected (error), at risk (warning), or neither (note, exit status 0)."""

SEVERITIES: Final[tuple[Severity, ...]] = ("error", "warning", "note")
"""The severities, from most to least severe."""
NO_RELAY: Final = "without the relay a move breaks connections and a failover takes longer"
NO_POD_AVOIDANCE: Final = "after a node's death some new connections fail for 40 to 50 s"
NO_RESETS: Final = "connections to a dead node's API server and marked Pods cannot be reset, and hang"


class Section(Enum):
    """The part of docs/reference/trouble.md that has a finding's entry."""

    CLUSTER = auto()
    PROCESSES = auto()
    REPORTER = auto()
    BGP = auto()
    PENDING = auto()
    ADDRESSES = auto()


class Subject(Flag):
    """The topic of a finding, by which `members`, `peers` and `plan --live` select the findings to show."""

    NONE = 0
    RING = auto()
    BGP = auto()
    CONFIG = auto()
    ALLOCATION = auto()
    """Findings about address allocation, which `explain` shows for a Service without an address."""
    SPEAKER = RING | BGP
    ALL = SPEAKER | CONFIG | ALLOCATION


class Kind(NamedTuple):
    """The properties of one finding id, including its default severity.

    `explains` lists the ids of findings that can be consequences of this one. A consequence is hidden if it names one
    of this finding's nodes, or if this finding names no node. `passing` marks a transient state: `status --wait` waits
    until it ends. `blind` means that some or all of the cluster could not be inspected. Unless such a finding is only a
    note, the health is then unknown.
    """

    severity: Severity
    section: Section
    explains: tuple[str, ...] = ()
    passing: bool = False
    blind: bool = False
    subject: Subject = Subject.NONE
    by_service: bool = False
    """If true, this finding suppresses a consequence only if it names all of that finding's Services."""
    caveat: str = ""
    """The text that the summary shows instead of "All is well" while this finding is present as a note."""
    headline: str = ""
    """The text that the summary shows instead of "Clients are at risk" if this is the only kind of warning.

    It is not shown while a speaker is unready for another reason than its start.
    """
    mention: str = ""
    """The text appended to the finding for the root cause, when that suppresses this finding."""
    past: bool = False
    """If true, the finding is about past faults and outlasts them by minutes, so `status --wait` ignores it."""
