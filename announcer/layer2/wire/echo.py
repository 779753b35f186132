"""ARP probes whose replies need no signature, for networks that strip or clear the padding of frames. Pure.

The probe's sender address is a nonce in 224.0.0.0/4. No kernel answers such a request, but every responder does, and
echoes the nonce as the target address (RFC 826). The probe is unicast, so that no switch answers from its cache. The
lowest bit is the release bit, by which the reply allows the prober to take the address over.
"""

from typing import Final

from announcer.layer2.wire.frame import Said

MULTICAST: Final = 0xE0
_FREE: Final = 0x0F
_GO: Final = 0x01


def sender(nonce: bytes) -> bytes:
    """Encode the nonce as a multicast IPv4 address, for use as a probe's sender address."""
    return bytes((MULTICAST | nonce[0] & _FREE, nonce[1], nonce[2], nonce[3] & ~_GO))


def is_echo(address: bytes) -> bool:
    """Whether the address is in 224.0.0.0/4, and so encodes a probe's nonce."""
    return address[0] & ~_FREE == MULTICAST


def covers(answer: Said, nonce: bytes) -> bool:
    """Whether the reply's target address echoes this nonce."""
    return bool(nonce) and answer.target_ip[:3] + bytes((answer.target_ip[3] & ~_GO,)) == sender(nonce)


def lets_go(answer: Said) -> bool:
    """Whether the reply has the release bit, which allows the prober to take the address over."""
    return bool(answer.target_ip[3] & _GO)


def let_go(answer: Said) -> Said:
    """Return the reply with the release bit set, which allows the prober to take the address over."""
    requester = answer.target_ip
    return answer._replace(target_ip=requester[:3] + bytes((requester[3] | _GO,)))
