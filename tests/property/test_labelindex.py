"""The indexes of labels and selectors find what trying every pair finds."""

from hypothesis import given
from hypothesis import strategies as st

from cluster.config.labelindex import LabelIndex, SelectorIndex
from cluster.config.model import selected
from cluster.config.selectors import LabelRequirement, Selector

KEYS = st.sampled_from("abc")
VALUES = st.sampled_from(["", "x", "y"])
LABELS = st.dictionaries(KEYS, VALUES)
REQUIREMENTS = st.builds(
    LabelRequirement, KEYS, st.sampled_from(["In", "NotIn", "Exists", "DoesNotExist"]), st.frozensets(VALUES)
)
SELECTORS = st.builds(
    Selector, LABELS.map(lambda labels: tuple(labels.items())), st.lists(REQUIREMENTS, max_size=2).map(tuple)
)


@given(st.lists(st.lists(SELECTORS, max_size=2), max_size=5), LABELS)
def test_the_items_that_select_an_object(items, labels):
    expected = [number for number, selectors in enumerate(items) if selected(selectors, labels)]
    assert SelectorIndex(enumerate(items)).selecting(labels) == expected


@given(st.dictionaries(st.sampled_from("mnopq"), LABELS), SELECTORS)
def test_the_objects_that_a_selector_matches(objects, selector):
    expected = [name for name in sorted(objects) if selector.matches(objects[name])]
    assert sorted(LabelIndex(objects.items()).matching(selector)) == expected
