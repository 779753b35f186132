"""The latest documents, shared by all tabs. They are renewed only while a tab asks for them."""

from __future__ import annotations

import time
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import anyio
import msgspec

from vipring.ui.inspector import Inspector

OVERVIEW: Final = "overview"
TIMELINE: Final = "timeline"
"""The names of the documents."""
HOLD_S: Final = 1.0
"""How long a request waits for news. Browsers open only six connections to a server, so tabs must take turns."""
IDLE_S: Final = 2.0
"""If no request follows within this time, no tab counts as open."""


class Entry(msgspec.Struct, frozen=True, kw_only=True):
    """One document as a tab gets it. `document` is null if there is none yet, or if the tab has this `revision`.

    `age_s` is the time since it was read, and `error` why the last attempt to renew it failed.
    """

    revision: str
    document: msgspec.Raw
    age_s: float | None
    stale: bool
    error: str


class About(msgspec.Struct, frozen=True, kw_only=True):
    """Where the documents come from. `live` is false for a file."""

    source: str
    namespace: str
    live: bool = True


class News(msgspec.Struct, frozen=True):
    """The answer to a tab. `progress` has the current step for each document that is still to come."""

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

    def entry(self, known: str | None, now: float) -> Entry:
        age = now - self.read_at
        return Entry(
            revision=self.revision,
            document=msgspec.Raw(self.body if self.body and known != self.revision else b"null"),
            age_s=round(age, 1) if self.body else None,
            stale=bool(self.body) and (bool(self.error) or age > self.good_for_s),
            error=self.error,
        )


@dataclass(slots=True)
class Board:
    """Pollers `post` documents by name, and wait until they are `wanted`. Tabs ask for `news`.

    `inspector` has the details behind the last overview.
    """

    about: About
    inspector: Inspector | None = None
    _slots: dict[str, _Slot] = field(default_factory=dict)
    _steps: dict[str, str] = field(default_factory=dict)
    _posted: anyio.Event = field(default_factory=anyio.Event)
    _asked: anyio.Event = field(default_factory=anyio.Event)
    _wanted_until: float = 0.0

    def post(self, name: str, document: object, *, good_for_s: float) -> None:
        """Replace a document. It is stale if no other follows within `good_for_s`."""
        body = msgspec.json.encode(document)
        self._slots[name] = _Slot(body, f"{zlib.crc32(body):08x}", time.monotonic(), good_for_s)
        self._posted.set()
        self._posted = anyio.Event()

    def progress(self, name: str, step: str) -> None:
        """Say how far the reading of a document has come. Tabs show that until they have the document."""
        self._steps[name] = step

    def fail(self, name: str, error: str) -> None:
        """Say why a document could not be renewed. The last one stays."""
        self._slots.setdefault(name, _Slot()).error = error

    async def wanted(self) -> None:
        """Return when a tab is open."""
        while time.monotonic() >= self._wanted_until:
            await self._asked.wait()

    async def unwanted(self) -> None:
        """Return when no tab is open."""
        while (left_s := self._wanted_until - time.monotonic()) > 0:  # noqa: ASYNC110 - a deadline that moves
            await anyio.sleep(left_s)

    async def news(self, known: Mapping[str, str]) -> News:
        """What a tab lacks that has the `known` revisions. If it lacks nothing, wait up to HOLD_S for that to change."""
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
