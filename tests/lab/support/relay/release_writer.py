"""Writes the relay's tables with the code of a release, as its process does between its start and its exit.

upgrade_cases.py runs this file with the release's sources as the only path, so it uses only what all releases have.
The standard input has the arguments of `write`.
"""

import ast
import os
import subprocess
import sys

from announcer.relay import messages, table


def write(commands: dict[int, list[tuple[str, dict]]], nft: str, *, killed: bool, hide_dup: bool) -> None:
    """`commands` has each IP version's complete state, as names and fields of messages. Without any, there is none.

    The program `nft` loads the rules. With `hide_dup`, the release relays with TEE.
    """
    assert table.__file__.startswith(os.environ["PYTHONPATH"])
    table.nftables.run_script = lambda script: load(nft, script)
    if hide_dup:
        table.tee._DUP = "no_such_dup"
    for version, state in commands.items():
        events = []
        writer = table.Table(version, events.append)
        for name, fields in state:
            if kind := getattr(messages, name, None):
                message = kind(**{field: fields[field] for field in kind._fields})
                (writer.maps if name == "BucketMap" else writer.entries).stage(message)
        writer.commit(replace=bool(state))
        writer.sync(0)
        if not killed:
            writer.sync(0, renew=True)
        (event,) = events
        assert isinstance(event, messages.Available), event
        assert not event.cannot_spread, event
        assert not hide_dup or event.tee, event


def load(nft: str, script: str) -> None:
    done = subprocess.run([nft, "-f", "-"], input=script, capture_output=True, text=True, check=False)
    if done.returncode:
        raise OSError(done.stderr)


if __name__ == "__main__":
    write(**ast.literal_eval(sys.stdin.read()))
