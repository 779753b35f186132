"""Read an instrument's record: one event a line. The last line may be half written."""

from collections.abc import Iterable, Iterator

import msgspec

from chaos.errors import MeasurementError


class End(msgspec.Struct, frozen=True, tag="end", array_like=True):
    """The last line. It shows that the instrument exited cleanly, so the record is complete."""

    at: float


def events[T](lines: Iterable[str], decoder: msgspec.json.Decoder[T], what: str) -> Iterator[T]:
    """Yield the event of each complete line. `what` names the record in errors.

    Raises MeasurementError with the line's number if a line cannot be decoded.
    """
    for number, line in enumerate(lines, 1):
        if not line.endswith("\n"):
            return
        try:
            yield decoder.decode(line)
        except msgspec.DecodeError as error:
            raise MeasurementError(f"{what} record, line {number}: {error}") from None
