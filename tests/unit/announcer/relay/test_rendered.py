"""rendered/ shows the tables as the code renders them, so that a review sees what a change does to the rules.

`python -m tests.unit.announcer.relay.test_rendered` writes the files.
"""

from pathlib import Path

import pytest

from announcer.relay.ruleset import rules
from announcer.relay.ruleset.unknown import Timeouts

DIRECTORY = Path(__file__).with_name("rendered")
TABLES = {"ipv4.nft": (4, False), "ipv4-spreading.nft": (4, True), "ipv6-spreading.nft": (6, True)}
COMMAND = "python -m tests.unit.announcer.relay.test_rendered"
DEFAULT_TIMEOUTS = Timeouts(120, (10, 30, 60), (300, 3600, 86400))


def rendered(version: int, spreading: bool) -> str:
    script = rules.script(
        version,
        timeouts=DEFAULT_TIMEOUTS,
        tag=0x8123,
        keep_elements=False,
        spreading=spreading,
        client_lists=[7],
    )
    lines = [
        f"# Written by `{COMMAND}`, for the default timeouts, the node number 0x123 and one client list."
    ]
    depth = 0
    for line in filter(None, (" ".join(each.split()) for each in script.splitlines())):
        if depth == 1 and line.startswith("#") and not lines[-1].lstrip().startswith(("#", "table")):
            lines.append("")
        depth -= line == "}"
        lines.append("    " * depth + line)
        depth += line.endswith("{")
    return "\n".join(lines) + "\n"


@pytest.mark.parametrize("name", TABLES)
def test_the_file_is_current(name):
    assert (DIRECTORY / name).read_text() == rendered(*TABLES[name]), f"run {COMMAND}"


def test_every_chain_has_a_comment():
    lines = [line.strip() for line in rendered(4, True).splitlines()]
    chains = [place for place, line in enumerate(lines) if line.startswith("chain ") and line.endswith("{")]
    assert chains
    assert [lines[place] for place in chains if not lines[place - 1].startswith("#")] == []


if __name__ == "__main__":
    DIRECTORY.mkdir(exist_ok=True)
    for name, table in TABLES.items():
        (DIRECTORY / name).write_text(rendered(*table))
