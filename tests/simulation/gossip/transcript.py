"""A simulation's events as text, by which tests compare two runs."""

from gossip.outputs import (
    CloseStream,
    ExchangeEnded,
    LeaveDone,
    MemberAlive,
    MemberDead,
    MemberDoubtful,
    MemberJoined,
    MemberLeft,
    MemberSuspect,
    MemberUpdated,
    OpenStream,
    Output,
    PeerRejected,
    PingAnswered,
    PingPayload,
    Refuted,
    RemoteState,
    SendDatagram,
    SendEcho,
    UserMessage,
    WriteStream,
)
from gossip.simulator import Simulation


def transcript(simulation: Simulation) -> list[str]:
    """One line for each member event, with times relative to the start."""
    return [f"{one.at:.6f} {one.member} {describe(one.what)}" for one in simulation.happenings]


def describe(output: Output) -> str:
    """One output in a few words, as the transcript shows it."""
    match output:
        case MemberJoined(view) | MemberAlive(view) | MemberLeft(view) | MemberUpdated(view):
            return f"{type(output).__name__} {view.name} incarnation={view.incarnation}"
        case MemberSuspect(view, by) | MemberDead(view, by):
            return f"{type(output).__name__} {view.name} incarnation={view.incarnation} by={by}"
        case MemberDoubtful(view, misses):
            return f"MemberDoubtful {view.name} misses={misses}"
        case Refuted(incarnation, accuser):
            return f"Refuted incarnation={incarnation} accuser={accuser}"
        case PeerRejected(source, reason, detail):
            return f"PeerRejected {source.text} {reason} {detail}"
        case ExchangeEnded(_, to, purpose, error):
            return f"ExchangeEnded {purpose} {to.text} {error or 'done'}"
        case LeaveDone():
            return "LeaveDone"
        case UserMessage(source, payload) | RemoteState(source, payload):
            return f"{type(output).__name__} {source.text} bytes={len(payload)}"
        case PingPayload(member, _, payload):
            return f"PingPayload {member} bytes={len(payload)}"
        case SendDatagram() | SendEcho() | OpenStream() | WriteStream() | CloseStream() | PingAnswered():
            return type(output).__name__
