"""A mapping that can also be read by value. Pure."""

from collections.abc import Hashable
from collections.abc import Set as AbstractSet
from typing import Final


class Index[T: Hashable]:
    """One value for each name, and the names for each value. Only `put` changes the two mappings."""

    def __init__(self) -> None:
        self.values: Final[dict[str, T]] = {}
        self.groups: Final[dict[T, set[str]]] = {}
        """The reverse mapping, from each value to the names that have it. Empty sets are removed."""

    def put(self, name: str, value: T | None) -> None:
        """Set the value of a name, or remove the name with None."""
        if (before := self.values.get(name)) == value:
            return
        if before is not None:
            del self.values[name]
            self.groups[before].remove(name)
            if not self.groups[before]:
                del self.groups[before]
        if value is not None:
            self.values[name] = value
            self.groups.setdefault(value, set()).add(name)

    def names(self, value: T) -> AbstractSet[str]:
        """The names that have this value."""
        return self.groups.get(value, frozenset())
