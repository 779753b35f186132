"""Tracks which of this member's encryption keys each gossip peer holds.

A vipring member holds several keys during a rotation of the secret, and beside older speakers. Another memberlist
program, such as MetalLB, holds one key. So a packet is encrypted with the key that its receiver used last. If the
receiver is unknown or has stopped answering pings, any program may run at its address, so one copy is sent for each
key length. If it is known not to be vipring, a copy is added for each `ForeignKey`.
"""

from typing import Final

from gossip.wire.address import Endpoint
from gossip.wire.keyring import Keyring

_UNHEARD: Final = 3
"""After this many consecutive unanswered pings, a peer's encryption key is treated as unknown.

Each packet to that peer is then sent in several copies, encrypted with different keys.
"""


class _Peer:
    """The key to use for a peer, and the number of pings sent to it since its last packet."""

    __slots__ = ("keys", "unheard")

    def __init__(self, key: bytes) -> None:
        self.keys = (key,)
        self.unheard = 0


class PeerKeys:
    """Remembers which encryption key to use for each of up to `most` gossip peers."""

    def __init__(self, keyring: Keyring, most: int) -> None:
        self._keyring = keyring
        self._most = most
        self._peers: dict[Endpoint, _Peer] = {}
        self._plain: set[Endpoint] = set()
        self._latest = "", keyring.keys[0]

    def __len__(self) -> int:
        return len(self._peers)

    @property
    def keyring(self) -> Keyring:
        """The currently valid keys."""
        return self._keyring

    def set_keyring(self, keyring: Keyring) -> None:
        """Replace the keyring, and choose a key from the new keyring for each known peer."""
        self._keyring = keyring
        self._latest = self._latest[0], keyring.answering(self._latest[1])
        if not keyring.incoming:
            self._peers.clear()
        for peer in self._peers.values():
            peer.keys = (keyring.answering(peer.keys[0]),)

    def last(self, peer: Endpoint) -> bytes | None:
        """Return the key to use for a peer, based on its last packet. None if it is unknown."""
        known = self._peers.get(peer)
        return known.keys[0] if known is not None else None

    def record_key(self, peer: Endpoint, key: bytes) -> None:
        """Record that data from `peer` was decrypted with `key`."""
        if not self._keyring.incoming:
            return
        self.record_sender(peer.host, key)
        known = self._peers.get(peer)
        if known is None:
            self._remember(peer, key)
            return
        known.unheard = 0
        if known.keys[0] is not key:
            known.keys = (self._keyring.answering(key),)

    def record_sender(self, host: str, key: bytes) -> None:
        """Record the sender and encryption key of the message that is being processed.

        If the message introduces new members, `met` uses both to guess which key those members hold.
        """
        self._latest = host, key

    def _remember(self, peer: Endpoint, key: bytes) -> None:
        if len(self._peers) >= self._most:
            # Make room by evicting the peers that have stopped answering pings. Their stored keys may be outdated
            # anyway.
            self._peers = {at: known for at, known in self._peers.items() if known.unheard < _UNHEARD}
        if len(self._peers) < self._most:
            self._peers[peer] = _Peer(self._keyring.answering(key))

    def guess_key(self, peer: Endpoint, *, ours: bool) -> None:
        """Guess the encryption key of a member that has just joined at `peer`, or whose program may have changed.

        `ours` means that the member runs vipring. It then holds the key of the message that introduced it. For any
        other member, the stored key may be that of an earlier process, so it is dropped unless the message came from
        the member's own host.
        """
        (told_by, key) = self._latest
        if ours:
            self._plain.discard(peer)
            if self._keyring.incoming and peer not in self._peers:
                self._remember(peer, key)
            return
        if len(self._plain) >= self._most:
            self._plain.clear()
        self._plain.add(peer)
        if told_by != peer.host:
            self._peers.pop(peer, None)

    def take_keys_for(self, peer: Endpoint, *, ping: bool) -> tuple[bytes, ...]:
        """Return the keys for a packet to `peer`, which gets one copy per key.

        With `ping`, a reply is expected, and the packet is counted as unanswered until the peer is heard.
        """
        known = self._peers.get(peer)
        if known is None or known.unheard >= _UNHEARD:
            # Send one copy per candidate key. The further keys go first, because a vipring peer would adopt the key of
            # the last copy.
            return (self._keyring.foreign if peer in self._plain else ()) + self._keyring.sizes
        known.unheard += ping
        return known.keys

    def stream_keys(self, peer: Endpoint) -> list[bytes]:
        """Return the encryption keys to try in order for a TCP stream to `peer`, starting with the one it used last.

        During a secret rotation, the new secret's keys are included. A peer that holds only the new secret cannot
        decrypt this member's UDP packets, so it can be reached only by a stream.
        """
        ring = self._keyring
        last = self.last(peer)
        keys = dict.fromkeys((*ring.sizes, *(key for key in ring.keys if key in ring.incoming)))
        return sorted(keys, key=lambda key: key != last)
