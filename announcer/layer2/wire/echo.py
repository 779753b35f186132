"""Questions whose answers need no signature: for networks that strip or clear the padding of ARP frames. Pure.

The sender address of such a question is a nonce out of 224.0.0.0/4. No kernel answers that, but every responder does, and
repeats it as the target address (RFC 826). The question goes to one MAC, so that no switch answers from its cache. One bit is
left for the answer: the asker may have the address.
"""

from typing import Final

from announcer.layer2.wire.frame import Said

MULTICAST: Final = 0xE0
_FREE: Final = 0x0F
_GO: Final = 0x01


def sender(nonce: bytes) -> bytes:
    """The address to ask from."""
    return bytes((MULTICAST | nonce[0] & _FREE, nonce[1], nonce[2], nonce[3] & ~_GO))


def is_echo(address: bytes) -> bool:
    """Whether an address is the sender of such a question, or the target of an answer to it."""
    return address[0] & ~_FREE == MULTICAST


def covers(answer: Said, nonce: bytes) -> bool:
    """Whether an answer repeats this nonce."""
    return bool(nonce) and answer.target_ip[:3] + bytes((answer.target_ip[3] & ~_GO,)) == sender(nonce)


def lets_go(answer: Said) -> bool:
    """Whether the asker may have the address."""
    return bool(answer.target_ip[3] & _GO)


def let_go(answer: Said) -> Said:
    """The answer that says so."""
    requester = answer.target_ip
    return answer._replace(target_ip=requester[:3] + bytes((requester[3] | _GO,)))
