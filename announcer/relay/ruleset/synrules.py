"""The rules that refuse new TCP connections to a dead node's marked Pods: docs/decisions/097-refused-syns.md. Pure.

They run in the chain of announcer/relay/ruleset/resetrules.py, so only while connections are reset or refused.
"""

from typing import Final, NamedTuple

from announcer.relay.probettl import PROBE_TTL
from announcer.relay.ruleset.words import Words

COUNTER: Final = "refused"
_PROBE_HOPS: Final = 8
"""A probe may have passed so many routers before it reaches these rules."""


class Stage(NamedTuple):
    """Which SYNs are refused, and for how long after the speaker's command."""

    name: str
    condition: str
    seconds: int
    purpose: str

    def set_of(self, port: int) -> str:
        """The set for an endpoint with this port. 0 stands for all ports."""
        return f"{self.name}_{'ports' if port else 'pods'}"


STAGES: Final = (
    Stage(
        "refused",
        "ct status & dnat == 0",
        3,
        "Every SYN is refused, because the speaker's own have just gone unanswered.",
    ),
    Stage(
        "unanswered",
        "ct status & (confirmed | dnat) == confirmed",
        60,
        "Only a repeated SYN is refused. The first one passes, so a new Pod with that address gets its connections.",
    ),
)
LONGEST_S: Final = max(stage.seconds for stage in STAGES)


def key(endpoint: bytes, port: int) -> bytes:
    """The element of an endpoint in `Stage.set_of`."""
    return endpoint + port.to_bytes(2) + bytes(2) if port else endpoint


def sets(words: Words) -> str:
    """The declarations."""
    return f"counter {COUNTER} {{ }}" + "".join(
        f"""
    # {stage.purpose}
    set {stage.set_of(0)} {{ type {words.address}; flags timeout; }}
    set {stage.set_of(1)} {{ type {words.address} . inet_service; flags timeout; }}"""
        for stage in STAGES
    )


def rules(words: Words) -> str:
    """Those for the end of the chain."""
    syn = f"tcp flags & (syn | ack) == syn ct state new {words.ttl} < {PROBE_TTL - _PROBE_HOPS}"
    refuse = f"counter name {COUNTER} reject with tcp reset"
    return """
        # Probes have a high TTL and are never refused, because a refusal is a sign of life.
        # A SYN to a Service is not refused either, because kube-proxy picks again when it is repeated.""" + "".join(
        f"""
        {words.ip} daddr @{stage.set_of(0)} {syn} {stage.condition} {refuse}
        {words.ip} daddr . tcp dport @{stage.set_of(1)} {syn} {stage.condition} {refuse}"""
        for stage in STAGES
    )
