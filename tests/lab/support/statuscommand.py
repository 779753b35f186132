"""`vipring status` on a lab, without the start of an interpreter."""

import json

import anyio.to_thread
from typer.testing import CliRunner

from vipring.cli import app


async def faults(lab):
    """The exit status, and the id and node of each error and warning."""
    words = ["status", "--json", f"--kubeconfig={lab.kubeconfig}"]
    done = await anyio.to_thread.run_sync(CliRunner().invoke, app, words)
    found = json.loads(done.stdout)["findings"]
    return done.exit_code, [(each["id"], each["node"]) for each in found if each["severity"] != "note"]
