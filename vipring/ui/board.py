"""Caches the web page's JSON documents for all browser tabs. They are refreshed only while a tab polls."""

import time
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import anyio
import msgspec

from vipring.history.model import Timeline
from vipring.ui.inspector import Inspector

OVERVIEW: Final = "overview"
TIMELINE: Final = "timeline"
ENTRANCES: Final = "entrances"
"""OVERVIEW, TIMELINE and ENTRANCES name the JSON documents that the web page polls. Only a bundle has the last."""
HOLD_S: Final = 1.0
"""The long-poll timeout. It is short because all tabs share a browser's six connections to a server."""
IDLE_S: Final = 2.0
"""If no request follows a long poll within this time, all browser tabs are assumed to be closed."""


class Entry(msgspec.Struct, frozen=True, kw_only=True):
    """One JSON document in the response to a browser's poll.

    `document` is null if there is none yet, or if the browser already has this `revision`. `error` is why its last
    refresh failed, and `remedy` is vipring's advice on that.
    """

    revision: str
    document: msgspec.Raw
    stale: bool
    error: str
    remedy: str


class About(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster or file that the web page shows. `live` is false for a file."""

    source: str
    namespace: str
    live: bool = True


class News(msgspec.Struct, frozen=True):
    """The response to a browser's long poll. `progress` has the current step of each document that is still loading."""

    about: About
    entries: dict[str, Entry]
    progress: dict[str, str] = {}


@dataclass(slots=True)
class _Slot:
    body: bytes = b""
    revision: str = ""
    read_at: float = 0.0
    good_for_s: float = 0.0
    error: str = ""
    remedy: str = ""

    def entry(self, known: str | None, now: float) -> Entry:
        age = now - self.read_at
        return Entry(
            revision=self.revision,
            document=msgspec.Raw(self.body if self.body and known != self.revision else b"null"),
            stale=bool(self.body) and (bool(self.error) or age > self.good_for_s),
            error=self.error,
            remedy=self.remedy,
        )


@dataclass(slots=True)
class Board:
    """The document cache between the cluster pollers and the browser tabs.

    Pollers await `wanted` and store documents with `post`. Tabs call `wait_for_news`. `inspector` serves details of
    addresses and nodes in the latest overview, and `timeline` has their events.
    """

    about: About
    inspector: Inspector | None = None
    timeline: Timeline | None = None
    _slots: dict[str, _Slot] = field(default_factory=dict)
    _steps: dict[str, str] = field(default_factory=dict)
    _posted: anyio.Event = field(default_factory=anyio.Event)
    _asked: anyio.Event = field(default_factory=anyio.Event)
    _wanted_until: float = 0.0

    def post(self, name: str, document: object, *, good_for_s: float) -> None:
        """Store a new version of the document `name`. It becomes stale unless it is replaced within `good_for_s`."""
        body = msgspec.json.encode(document)
        self._slots[name] = _Slot(body, f"{zlib.crc32(body):08x}", time.monotonic(), good_for_s)
        self._posted.set()
        self._posted = anyio.Event()

    def set_progress(self, name: str, step: str) -> None:
        """Record the current loading step of a document, which the web page shows until the document arrives."""
        self._steps[name] = step

    def fail(self, name: str, error: str, remedy: str = "") -> None:
        """Record why a document could not be refreshed. Its last version is kept."""
        slot = self._slots.setdefault(name, _Slot())
        slot.error = error
        slot.remedy = remedy

    async def wanted(self) -> None:
        """Wait until a browser tab is polling."""
        while time.monotonic() >= self._wanted_until:
            await self._asked.wait()

    async def unwanted(self) -> None:
        """Wait until no browser tab is polling any more."""
        while (left_s := self._wanted_until - time.monotonic()) > 0:  # noqa: ASYNC110 - a deadline that moves
            await anyio.sleep(left_s)

    async def wait_for_news(self, known: Mapping[str, str]) -> News:
        """Answer a long poll with the documents that differ from the `known` revisions.

        If none differs, wait up to HOLD_S for a change.
        """
        self._wanted_until = time.monotonic() + HOLD_S + IDLE_S
        self._asked.set()
        self._asked = anyio.Event()
        with anyio.move_on_after(HOLD_S):
            while all(slot.revision == known.get(name, "") for name, slot in self._slots.items()):
                await self._posted.wait()
        now = time.monotonic()
        return News(
            self.about,
            {name: slot.entry(known.get(name), now) for name, slot in self._slots.items()},
            {name: step for name, step in self._steps.items() if name not in self._slots},
        )
