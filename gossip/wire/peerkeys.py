"""Tracks which of this member's keys each peer can decrypt.

A vipring member holds several keys derived from the secret, and during a rotation those of two secrets. A plain
memberlist member holds one. So a packet is encrypted with the key that its receiver used last. An unknown or silent
receiver gets one copy for each key length, because another program may run at its address by now. A plain member also
gets a copy for each `ForeignKey`.
"""

from typing import Final

from gossip.wire.address import Endpoint
from gossip.wire.keyring import Keyring

_UNHEARD: Final = 3
"""After this many consecutive unanswered pings, a peer gets each packet once for every key length."""


class _Peer:
    """The key to use for a peer, and the number of pings sent to it since its last packet."""

    __slots__ = ("keys", "unheard")

    def __init__(self, key: bytes) -> None:
        self.keys = (key,)
        self.unheard = 0


class PeerKeys:
    """Remembers the keys of at most `most` peers. Where all members hold the same key there is nothing to remember."""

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
        """Replace the keyring, and map each peer's key to a valid one."""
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

    def heard(self, peer: Endpoint, key: bytes) -> None:
        """Record that data from `peer` was decrypted with `key`."""
        if not self._keyring.incoming:
            return
        self.told(peer.host, key)
        known = self._peers.get(peer)
        if known is None:
            self._remember(peer, key)
            return
        known.unheard = 0
        if known.keys[0] is not key:
            known.keys = (self._keyring.answering(key),)

    def told(self, host: str, key: bytes) -> None:
        """Record the sender and key of the current message, so that `met` can guess the keys of new members in it."""
        self._latest = host, key

    def _remember(self, peer: Endpoint, key: bytes) -> None:
        if len(self._peers) >= self._most:
            # Evict the silent peers, whose keys are no longer trusted anyway.
            self._peers = {at: known for at, known in self._peers.items() if known.unheard < _UNHEARD}
        if len(self._peers) < self._most:
            self._peers[peer] = _Peer(self._keyring.answering(key))

    def met(self, peer: Endpoint, *, ours: bool) -> None:
        """Guess the key of a member that has joined at this endpoint, or may run another program now.

        A vipring member (`ours`) can decrypt the key of the message that introduced it, unless that is a `ForeignKey`.
        A plain member may hold a different key than the previous process at its address.
        """
        ring, (told_by, key) = self._keyring, self._latest
        if ours:
            self._plain.discard(peer)
            if ring.incoming and self.last(peer) in (None, *ring.foreign):
                self._peers.pop(peer, None)
                self._remember(peer, ring.keys[0] if key in ring.foreign else key)
            return
        if len(self._plain) >= self._most:
            self._plain.clear()
        self._plain.add(peer)
        if told_by != peer.host:
            self._peers.pop(peer, None)

    def to(self, peer: Endpoint, *, ping: bool) -> tuple[bytes, ...]:
        """Return the keys for a packet to `peer`, which gets one copy per key. `ping`: a reply is expected."""
        known = self._peers.get(peer)
        if known is None or known.unheard >= _UNHEARD:
            # Send one copy per candidate key. MetalLB-only keys go first, because a vipring peer would adopt the key of
            # the last copy.
            return (self._keyring.foreign if peer in self._plain else ()) + self._keyring.sizes
        known.unheard += ping
        return known.keys

    def stream_keys(self, peer: Endpoint) -> list[bytes]:
        """Return the keys to try in order for a stream to `peer`, starting with the one that it used last.

        They include the keys of a newer secret, because datagrams never reach a peer that holds only such a key.
        """
        ring, last = self._keyring, self.last(peer)
        keys = dict.fromkeys((*ring.sizes, *(key for key in ring.keys if key in ring.incoming)))
        return sorted(keys, key=lambda key: key != last)
