"""How list pages and the server's texts are decoded."""

import msgspec
import pytest

from cluster.api.wire import decode_in_batches, decode_status, metadata_of, one_line
from cluster.objects import Service
from tests.unit.cluster.support import decode_page, page, service

KIB = 2**10
MIB = 2**20
DEEP = b'{"a":' * 20_000 + b"{}" + b"}" * 20_000


def listing(*items):
    return b'{"items":[%b]}' % b",".join(items)


def deeply_managed(name):
    return b'{"metadata":{"managedFields":[{"fieldsV1":%b}],"name":"%b"}}' % (DEEP, name)


def test_other_tasks_get_a_turn_after_every_128_kib():
    steps = []
    item = b"{".ljust(64 * KIB - 1) + b"}"
    for step in decode_in_batches(listing(*[item] * 5), lambda _: steps.append("read"), "list"):
        steps.append("pause" if step is None else "page")  # noqa: PERF401 - the reader appends too
    assert steps == ["read", "read", "pause", "read", "read", "pause", "read", "page"]


def test_objects_that_the_reader_does_not_want_are_left_out():
    (found,) = decode_in_batches(listing(b"1", b"null", b"2"), msgspec.json.decode, "list")
    assert (found.items, found.skipped) == ([1, 2], ())


@pytest.mark.parametrize(
    ("objects", "size", "next_limit"), [(0, KIB, 0), (3, 64 * KIB, 384), (1, 9 * MIB, 1)]
)
def test_the_next_page_is_sized_for_8_mib(objects, size, next_limit):
    (found,) = decode_in_batches(listing(*[b"{}"] * objects).ljust(size), bytes, "list")
    assert found.next_limit == next_limit


@pytest.mark.parametrize(
    ("broken", "key", "named"),
    [
        (service("a", 1) | {"spec": 1}, "d/a", "d/a"),
        ({"metadata": {}, "spec": 1}, "", "object without a name"),
        ({"metadata": 1}, "", "object without a name"),
    ],
)
def test_an_unreadable_object_is_skipped_and_named_if_possible(broken, key, named):
    found = page(10, broken, service("b", 2))
    assert [each.metadata.name for each in found.items] == ["b"]
    assert [(each.key, each.error.partition(":")[0]) for each in found.skipped] == [(key, named)]


def test_managed_fields_may_be_nested_as_deeply_as_the_api_server_allows():
    data = listing(deeply_managed(b"a"), deeply_managed(b"b"))
    assert [each.metadata.name for each in decode_page(data, Service, "list").items] == ["a", "b"]
    assert metadata_of(msgspec.Raw(deeply_managed(b"c"))).name == "c"


def test_only_the_first_1000_bytes_of_a_body_that_is_no_status_are_quoted():
    assert decode_status(("x" + "€" * 400).encode()) == ("", "x" + "€" * 333)


def test_only_the_first_1000_characters_of_a_text_are_read():
    assert one_line(" " * 998 + "abc") == "ab"
