"""Changing the ring's secret while members read the new one at different times: which keys count when."""

from collections.abc import Sequence
from typing import Final

from gossip.errors import ConfigError
from gossip.wire.keyring import Keyring

_MAX_KEYS: Final = 8
"""Secrets held at once: whoever changes it in quick succession gives up the oldest."""


class _Held:
    """The keys of a secret: when they came, and when they were followed by others."""

    __slots__ = ("came", "followed", "keys")

    def __init__(self, keys: tuple[bytes, ...], came: float) -> None:
        self.keys = keys
        self.came = came
        self.followed: float | None = None


class Rotation:
    """The keys of one member over time.

    A key that is read counts at once for what others send. It encrypts for everybody after half of `overlap_s`, and
    before that for those who were heard using it; so members may read it up to that long apart and always understand
    each other. The key before it is accepted until `overlap_s` after it was replaced.

    A secret may give several keys, one for each rule by which members derive it. They come and go together; the first of them encrypts for
    those who were not heard using another.

    Args:
        key: the first key, or all keys of the first secret.
        overlap_s: seconds, above 0.
        now: monotonic seconds.
    """

    def __init__(self, key: bytes | Sequence[bytes], *, overlap_s: float, now: float) -> None:
        if overlap_s <= 0:
            raise ConfigError(f"overlap_s: is {overlap_s}; more than 0 is allowed")
        self._overlap_s = overlap_s
        # The first key has nothing to wait for.
        self._held = [_Held(_all(key), now - overlap_s)]
        self._first = self._held[0]

    @property
    def secrets(self) -> int:
        """How many secrets count now."""
        return len(self._held)

    @property
    def later(self) -> int:
        """How many of them are not used for sending yet."""
        return len(self._held) - 1 - self._held.index(self._first)

    def keyring(self) -> Keyring:
        """The keys that count now."""
        place = self._held.index(self._first)
        earlier, later = self._held[:place], self._held[place + 1 :]
        key, *others = self._first.keys
        return Keyring(
            [key, *(key for held in reversed(earlier) for key in held.keys)],
            incoming=[*others, *(key for held in reversed(later) for key in held.keys)],
        )

    def read(self, key: bytes | Sequence[bytes], now: float) -> bool:
        """The secret was read and gives this key, or these; whether that changed anything."""
        keys, latest = _all(key), self._held[-1]
        if keys == latest.keys:
            return False
        # A change may be taken back; the key that still encrypts then goes on doing so.
        held = self._first if keys == self._first.keys else _Held(keys, now)
        held.followed = None
        self._held = [other for other in self._held if other.keys != keys] + [held]
        latest.followed = now
        while len(self._held) > _MAX_KEYS:
            spare = next(held for held in self._held if held is not self._first)
            self._held.remove(spare)
        return True

    def next_deadline(self) -> float | None:
        """Monotonic seconds at which `handle_timer` has something to do; None while no key changes its part."""
        times = [held.followed + self._overlap_s for held in self._held if held.followed is not None]
        if self._held[-1] is not self._first:
            times.append(self._held[-1].came + self._overlap_s / 2)
        return min(times, default=None)

    def handle_timer(self, now: float) -> bool:
        """Let the latest key encrypt, and drop keys, when it is time; whether anything changed."""
        changed = False
        latest = self._held[-1]
        if latest is not self._first and now >= latest.came + self._overlap_s / 2:
            self._first = latest
            changed = True
        kept = [
            held
            for held in self._held
            if held is self._first or held.followed is None or now < held.followed + self._overlap_s
        ]
        changed = changed or len(kept) != len(self._held)
        self._held = kept
        return changed


def _all(key: bytes | Sequence[bytes]) -> tuple[bytes, ...]:
    return (key,) if isinstance(key, bytes) else tuple(key)
