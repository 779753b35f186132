"""Which key each peer understands, of those that a member holds.

A member of ours holds several keys of the secret, and while the secret changes those of two secrets. A plain memberlist
member holds one. So a packet goes in the key in which its receiver was heard last. Where the receiver was not heard, or has fallen
silent, it goes once in each size of key: another program may run at that address by now. A plain member gets it in the foreign
keys too.
"""

from typing import Final

from gossip.wire.address import Endpoint
from gossip.wire.keyring import Keyring

_UNHEARD: Final = 3
"""Pings in a row without an answer from the peer, after which all that it gets goes in every size of key."""


class _Peer:
    """A peer that was heard: the one key for it, and how many pings it got since."""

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
        """The keys that count now."""
        return self._keyring

    def set_keyring(self, keyring: Keyring) -> None:
        """Other keys count from here on."""
        self._keyring = keyring
        self._latest = self._latest[0], keyring.answering(self._latest[1])
        if not keyring.incoming:
            self._peers.clear()
        for peer in self._peers.values():
            peer.keys = (keyring.answering(peer.keys[0]),)

    def last(self, peer: Endpoint) -> bytes | None:
        """The key in which a peer was heard last, None for one that was not."""
        known = self._peers.get(peer)
        return known.keys[0] if known is not None else None

    def heard(self, peer: Endpoint, key: bytes) -> None:
        """Something that a peer sent was opened with this key."""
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
        """Who is met from here on was told of from this address, in this key."""
        self._latest = host, key

    def _remember(self, peer: Endpoint, key: bytes) -> None:
        if len(self._peers) >= self._most:
            # Of those that have fallen silent nothing is known any more.
            self._peers = {at: known for at, known in self._peers.items() if known.unheard < _UNHEARD}
        if len(self._peers) < self._most:
            self._peers[peer] = _Peer(self._keyring.answering(key))

    def met(self, peer: Endpoint, *, ours: bool) -> None:
        """A member has come to life at this endpoint, or runs another program now. One of ours understands who told of it, unless
        that was in a foreign key. A plain one may hold another key than whoever was there before."""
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
        """The keys in which a packet to this peer goes, one copy each; `ping`: it has to be answered."""
        known = self._peers.get(peer)
        if known is None or known.unheard >= _UNHEARD:
            # If one of ours runs there by now, it goes on in the key of the last copy.
            return (self._keyring.foreign if peer in self._plain else ()) + self._keyring.sizes
        known.unheard += ping
        return known.keys

    def stream_keys(self, peer: Endpoint) -> list[bytes]:
        """The keys in which to try a stream to this peer, one after the other; no packet tells of who holds a later one alone."""
        ring, last = self._keyring, self.last(peer)
        keys = dict.fromkeys((*ring.sizes, *(key for key in ring.keys if key in ring.incoming)))
        return sorted(keys, key=lambda key: key != last)
