"""What the Structs of the resources are made of, and the rules that the API server checks (docs/decisions/031-no-webhook.md).

The rules are CEL as Kubernetes 1.25 has it. A text that a rule reads needs a longest length, and a list around it too: the API
server refuses a CRD whose rules might cost too much.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta

_CAPITALS: Final = {"asn": "ASN", "id": "ID", "ips": "IPs", "mp": "MP", "ipv4": "IPv4", "ipv6": "IPv6"}


def _rename(name: str) -> str:
    head, *tail = name.split("_")
    return head + "".join(_CAPITALS.get(part, part.title()) for part in tail)


class Part(msgspec.Struct, frozen=True, rename=_rename, omit_defaults=True, forbid_unknown_fields=True):
    """Base of the Structs of `spec` and `status`. A field that vipring does not know is refused, never ignored."""


def says(text: str) -> Meta:
    """What `kubectl explain` shows for a field."""
    return Meta(description=text)


def schema(**keywords: object) -> Meta:
    """Keywords that only the CRD has."""
    return Meta(extra_json_schema=keywords)


def rules(*pairs: tuple[str, str]) -> Meta:
    """CEL rules, each with the message that the API server gives where it does not hold."""
    return schema(**{"x-kubernetes-validations": [{"rule": rule, "message": text} for rule, text in pairs]})


def given(field: str, empty: str = "''") -> str:
    """CEL for: the field is there, and not empty. MetalLB takes an empty field for one that is left out."""
    return f"(has(self.{field}) && self.{field} != {empty})"


UNIQUE: Final = schema(**{"x-kubernetes-list-type": "set"})
IMMUTABLE: Final = rules(("self == oldSelf", "cannot be changed: delete the object, and create it anew"))

IPV4: Final = "((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])"
IPV6: Final = "[0-9a-fA-F]*:[0-9a-fA-F:.]+"
"""Roughly: the controller checks the rest."""
_16_BITS: Final = "([0-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])"
IS_COMMUNITY: Final = f"self.matches('^({_16_BITS}:{_16_BITS}|large(:[0-9]{{1,10}}){{3}})$')"
COMMUNITY: Final = (
    "must be two numbers of 16 bits such as 64512:100, or three of 32 bits such as large:64512:1:2"
)
IS_DURATION: Final = "self.matches('^(0|([0-9]+([.][0-9]+)?(ns|us|ms|s|m|h))+)$')"
OPERATORS: Final = ("In", "NotIn", "Exists", "DoesNotExist")
VALUES: Final = "In and NotIn need at least one value, Exists and DoesNotExist take none"

Names = Annotated[tuple[str, ...], UNIQUE]
Asn = Annotated[int, Meta(ge=0, le=2**32 - 1)]
Duration = Annotated[str, Meta(max_length=32)]
IpAddress = Annotated[
    str,
    Meta(max_length=64),
    rules((f"self.matches('^({IPV4}|{IPV6})?$')", "must be an IPv4 or IPv6 address")),
]


class Expression(Part, frozen=True):
    """A condition on one label."""

    key: str
    operator: Annotated[str, schema(enum=list(OPERATORS), maxLength=16)]
    values: Names = ()


_Expression = Annotated[
    Expression,
    rules(("(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)", VALUES)),
]


class LabelSelector(Part, frozen=True):
    """Selects what has all these labels and meets all these conditions. An empty one selects everything."""

    match_labels: dict[str, str] = msgspec.field(default_factory=dict)
    match_expressions: Annotated[tuple[_Expression, ...], Meta(max_length=64)] = ()


Selectors = Annotated[tuple[LabelSelector, ...], Meta(max_length=1024)]
