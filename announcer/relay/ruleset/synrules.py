"""The nftables rules that refuse new TCP connections to a dead node, so that clients need not time out. Pure.

They cover the node's API server, and its Pods that the reporter has marked as not ready
(docs/internals/relay.md#refused-syns). They are part of the chain `resetrules.CHAIN`, which packets traverse only
while there are connections to reset or refuse.
"""

from typing import Final, NamedTuple

from announcer.relay.probettl import PROBE_TTL
from announcer.relay.ruleset.words import Words

COUNTER: Final = "refused"
_PROBE_HOPS: Final = 8
"""The most routers that vipring's own SYN probes of a Pod can cross and still be exempt from refusal.

The rules recognise these probes by their high TTL.
"""


class Stage(NamedTuple):
    """One period of answering SYNs to a dead node's Pod with a reset.

    `condition` is the nft match for the SYNs to refuse. The period ends `seconds` after the speaker has requested the
    refusal. `name` is the prefix of its nftables sets, and `purpose` is their comment.
    """

    name: str
    condition: str
    seconds: int
    purpose: str

    def set_of(self, port: int) -> str:
        """The name of this stage's nftables set for an endpoint with this port. Port 0 means all ports."""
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
    """Encode an endpoint as an nftables set key: its address, followed by the padded port unless that is 0."""
    return endpoint + port.to_bytes(2) + bytes(2) if port else endpoint


def sets(words: Words) -> str:
    """The nft declarations of the counter and the sets for refusing SYNs."""
    return f"counter {COUNTER} {{ }}" + "".join(
        f"""
    # {stage.purpose}
    set {stage.set_of(0)} {{ type {words.address}; flags timeout; }}
    set {stage.set_of(1)} {{ type {words.address} . inet_service; flags timeout; }}"""
        for stage in STAGES
    )


def rules(words: Words) -> str:
    """The nft rules that refuse SYNs with a reset, to be appended to the chain `resetrules.CHAIN`."""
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
