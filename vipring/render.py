"""Tables and sentences for people, from the same documents that --json prints. Each subject has a module of its own."""

from vipring.findings import missing
from vipring.renderexplain import excluded, explain
from vipring.rendermembers import held, members, state, timeline
from vipring.renderplan import plan
from vipring.tables import add_row, age, print_table, say, table

__all__ = [
    "add_row",
    "age",
    "excluded",
    "explain",
    "held",
    "members",
    "missing",
    "plan",
    "print_table",
    "say",
    "state",
    "table",
    "timeline",
]
