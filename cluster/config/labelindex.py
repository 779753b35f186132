"""Indexes that match many label selectors against many objects without testing every pair. Pure.

The indexes only narrow down the candidates. `Selector.matches` makes the final decision.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence

from cluster.config.selectors import Selector

type Labels = Mapping[str, str]
type _Label = tuple[str, str | None]
"""A label's key and value. The value None matches any value."""


def _needs(selector: Selector) -> list[list[_Label]]:
    """Return the labels that a selector requires. A matching object has at least one label from each inner list."""
    found: list[list[_Label]] = [[label] for label in selector.match_labels]
    for each in selector.match_expressions:
        if each.operator == "In":
            found.append([(each.key, value) for value in each.values])
        elif each.operator == "Exists":
            found.append([(each.key, None)])
    return found


def _has(labels: Labels) -> list[_Label]:
    return [*labels.items(), *((key, None) for key in labels)]


class SelectorIndex[T]:
    """An index that finds the items whose selectors match given labels. An item without selectors always matches."""

    def __init__(self, items: Iterable[tuple[T, Collection[Selector]]]) -> None:
        self._items = list(items)
        self._unconditional = [place for place, (_, selectors) in enumerate(self._items) if not selectors]
        self._unindexed: list[tuple[int, Selector]] = []
        self._by_label: dict[_Label, list[tuple[int, Selector]]] = {}
        entries = [(place, each) for place, (_, selectors) in enumerate(self._items) for each in selectors]
        uses = Counter(label for _, each in entries for need in _needs(each) for label in need)
        for place, each in entries:
            rarest = min(_needs(each), key=lambda need: sum(uses[label] for label in need), default=None)
            if rarest is None:
                self._unindexed.append((place, each))
            for label in rarest or ():
                self._by_label.setdefault(label, []).append((place, each))

    def selecting(self, labels: Labels) -> list[T]:
        """The items that select an object with these labels, in the order in which they were given."""
        places = set(self._unconditional)
        for entries in (self._unindexed, *(self._by_label.get(label, ()) for label in _has(labels))):
            places.update(place for place, each in entries if each.matches(labels))
        return [self._items[place][0] for place in sorted(places)]


class LabelIndex:
    """An index that finds the names of the objects whose labels match a given selector."""

    def __init__(self, objects: Iterable[tuple[str, Labels]]) -> None:
        self._labels = dict(objects)
        self._by_label: dict[_Label, list[str]] = {}
        for name, labels in self._labels.items():
            for label in _has(labels):
                self._by_label.setdefault(label, []).append(name)

    def __len__(self) -> int:
        return len(self._labels)

    def matching(self, selector: Selector) -> Iterable[str]:
        """The names of the objects that a selector matches, one by one."""
        choices = ([self._by_label.get(label, []) for label in need] for need in _needs(selector))
        fewest: Sequence[Collection[str]] = min(
            choices, key=lambda lists: sum(map(len, lists)), default=[self._labels.keys()]
        )
        return (name for names in fewest for name in names if selector.matches(self._labels[name]))
