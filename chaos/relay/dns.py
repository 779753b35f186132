"""The cases of a DNS server: a node dies while a client sends single datagrams to port 53, each from a new port."""

from functools import partial
from typing import Final

from chaos.relay.cases import Case, other_dies, owner_dies
from chaos.relay.site import CLOSED, CLUSTER

# The clients go on until the grace period is over, because the rules change then.
_case: Final = partial(Case, clients=(("queries", CLUSTER), ("queries", CLOSED)), clean_s=6.0)
_ALL: Final = (
    _case(name="dns-other-dies", summary="a node that is not the owner loses power", act=other_dies),
    _case(name="dns-owner-dies", summary="the owner loses power", act=owner_dies),
)
CASES: Final = {case.name: case for case in _ALL}
