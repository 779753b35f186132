"""Stores the EndpointSlices of one Service. Pure.

Above MAX_ENDPOINTS it keeps a summary, so that the cost of a slice's change depends only on that slice's size.
"""

from collections import Counter
from collections.abc import Collection, Container

from cluster.limits import MAX_ENDPOINTS
from cluster.objects import EndpointCounts, EndpointSlice
from cluster.services.slim import EndpointKind, endpoint_of, folded, kind_of


class _Tally:
    """Counts how many EndpointSlices contain each distinct endpoint state (node, ready, serving)."""

    def __init__(self) -> None:
        self.kinds: Counter[EndpointKind] = Counter()
        self._slices: dict[str, EndpointSlice] = {}

    def add(self, piece: EndpointSlice, nodes: Container[str]) -> None:
        short = piece if piece.folded else folded(piece, nodes)
        self._slices[piece.metadata.name] = short
        self.kinds.update(map(kind_of, short.endpoints or ()))

    def remove(self, name: str) -> None:
        piece = self._slices.pop(name)
        self.kinds -= Counter(map(kind_of, piece.endpoints or ()))


class ServiceEndpoints:
    """The EndpointSlices of one Service.

    `size` is the number of endpoints, where an empty slice counts as one. `nodes` is a live view of all Node names.
    """

    __slots__ = ("_folded", "_nodes", "_slices", "_tally", "size")

    def __init__(self, nodes: Container[str] = ()) -> None:
        self.size = 0
        self._nodes = nodes
        self._slices: dict[str, EndpointSlice] = {}
        self._folded = 0
        self._tally: _Tally | None = None
        """The endpoint summary of an oversized Service.

        It is built and dropped lazily in `for_election`, since the size may cross the limit many times between calls.
        """

    @property
    def past_limit(self) -> bool:
        """Whether the Service has more than MAX_ENDPOINTS endpoints, or still has slices stored only as summaries.

        The election then sees one endpoint for each distinct (node, ready, serving) combination.
        """
        return self.size > MAX_ENDPOINTS or self._folded > 0

    @property
    def needs_list(self) -> bool:
        """Whether the slices must be listed again: they fit MAX_ENDPOINTS again, but some are only summaries."""
        return self._folded > 0 and self.size <= MAX_ENDPOINTS

    def set(self, piece: EndpointSlice) -> None:
        """Add or replace a slice."""
        self.remove(piece.metadata.name)
        self._slices[piece.metadata.name] = piece
        self.size += piece.size
        self._folded += piece.folded is not None
        if self._tally is not None:
            self._tally.add(piece, self._nodes)

    def remove(self, name: str) -> bool:
        """Remove a slice. Returns whether it was there."""
        piece = self._slices.pop(name, None)
        if piece is None:
            return False
        self.size -= piece.size
        self._folded -= piece.folded is not None
        if self._tally is not None:
            self._tally.remove(name)
        return True

    def whole(self) -> Collection[EndpointSlice]:
        """Return the full EndpointSlices, with addresses. Empty if the Service exceeds the endpoint limit."""
        return () if self.past_limit else self._slices.values()

    def for_election(self) -> Collection[EndpointSlice]:
        """Return the EndpointSlices for the election.

        Above the endpoint limit, return one summary slice with an endpoint for each distinct (node, ready, serving)
        state. The tally of these states is cached.
        """
        if not self.past_limit:
            self._tally = None
            return self._slices.values()
        if self._tally is None:
            self._tally = _Tally()
            for piece in self._slices.values():
                self._tally.add(piece, self._nodes)
        return [EndpointSlice(endpoints=[*map(endpoint_of, self._tally.kinds)], folded=EndpointCounts())]

    def counts(self) -> EndpointCounts:
        """Return the total and ready endpoint counts, which are exact even above the endpoint limit."""
        counts = [piece.counts for piece in self._slices.values()]
        return EndpointCounts(sum(count.total for count in counts), sum(count.ready for count in counts))
