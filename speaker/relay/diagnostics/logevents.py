"""Builds the relay's log events. Those of its availability are in speaker/relay/availability.py. Pure."""

from announcer.relay.messages import FlowsDeleted, Restored, ShortageChanged
from speaker.logevents import Fields, Line
from speaker.lognames import RelayLog
from speaker.relay.probing.verdicts import NeighbourChanged
from speaker.relay.resetting.resetcounts import DeathSummary


def neighbour_line(change: NeighbourChanged) -> Line:
    """Build the log line for a change in the probe state of another node's address."""
    fields = {"neighbour": change.node, "address": str(change.address), "state": str(change.state)}
    return Line("info", RelayLog.RELAY_NEIGHBOUR, {**fields})


def restored_line(event: Restored) -> Line:
    """Build the warning that another program deleted the relay's rules, and that they were written again."""
    message = f"another program deleted the relay's IPv{event.version} rules; they were written again"
    return Line("warning", RelayLog.RELAY_RESTORED, {"msg": message})


def shortage_line(event: ShortageChanged) -> Line:
    """Build the warning that a shortage keeps the relay from rewriting its rules, or the line for its end."""
    if not event.cause:
        return Line("info", RelayLog.RELAY_SHORTAGE_ENDED, {"family": f"IPv{event.version}"})
    message = "the relay cannot rewrite its rules; it keeps those that work, and tries again"
    return Line(
        "warning",
        RelayLog.RELAY_SHORTAGE,
        {"family": f"IPv{event.version}", "error": event.cause, "msg": message},
    )


def resets_line(summary: DeathSummary) -> Line:
    """Build the log line that counts the connections ended after a node's death, by kind of destination.

    Its field `unanswered` is how many of them got no TCP reset, and only had their conntrack entry deleted.
    """
    withheld = {"withheld": " ".join(sorted(summary.withheld))} if summary.withheld else {}
    fields: Fields = {
        "member": summary.node,
        **summary.counts,
        "unanswered": summary.unanswered,
        **withheld,
    }
    return Line("info", RelayLog.CONNECTIONS_RESET, fields)


def flows_line(event: FlowsDeleted) -> Line:
    """Build the log line that counts the conntrack entries deleted after a node's death."""
    return Line("info", RelayLog.RELAY_FLOWS_DELETED, {"tcp": event.tcp, "udp": event.udp})
