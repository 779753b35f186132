"""The tables that `make generate` writes from docstrings."""

from enum import StrEnum

import msgspec
import pytest

from tools.generate.chart import SourceError
from tools.generate.tables import codes, structs


class Leg(msgspec.Struct):
    former: str = msgspec.field(name="from")
    """Where it
    began."""


class Named(msgspec.Struct):
    name: str
    """Its name."""


class Trip(Named):
    legs: tuple[Leg, ...]
    """Its legs."""
    last: Leg | None
    """The last one."""
    drivers: dict[str, Named]
    """By car."""


class Unexplained(msgspec.Struct):
    seconds: int


class Ending(StrEnum):
    ARRIVED = "arrived"
    """All went well."""


class Vague(StrEnum):
    OTHER = "other"


def test_a_table_has_the_json_names_of_inherited_and_nested_fields() -> None:
    assert structs.text(f"{__name__}.Trip").splitlines()[2:] == [
        "| `name` | Its name. |",
        "| `legs[]` | Its legs. |",
        "| `legs[].from` | Where it began. |",
        "| `last` | The last one. It has the fields of `legs[]`. |",
        "| `drivers` | By car. |",
        "| `drivers.*.name` | Its name. |",
    ]


def test_a_field_that_another_table_has_is_not_opened() -> None:
    assert "." not in structs.text(f"{__name__}.Trip except legs[] last drivers").replace(". |", "")


def test_a_table_of_codes_has_the_values() -> None:
    assert codes.text(f"{__name__}.Ending").splitlines()[2:] == ["| `arrived` | All went well. |"]


def test_a_name_without_a_docstring_is_refused() -> None:
    with pytest.raises(SourceError, match="Unexplained: write a docstring below seconds"):
        structs.text(f"{__name__}.Unexplained")
    with pytest.raises(SourceError, match="Vague: write a docstring below OTHER"):
        codes.text(f"{__name__}.Vague")
