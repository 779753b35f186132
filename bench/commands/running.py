"""Runs one command of a checkout, and measures its process."""

import os
import resource
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import httpx2
import msgspec

from chaos.errors import ChaosError
from vipring.kube.bundlefile import LARGE
from vipring.ui.board import OVERVIEW, TIMELINE

TAB: Final = "<Tab>"
"""A command line that ends with this is completed, and not run."""
_PROGRAM: Final = """
import atexit, os, sys
atexit.register(lambda: os.write(2, b"".join(line for line in open("/proc/self/status", "rb") if b"VmHWM" in line)))
from vipring import __main__
getattr(__main__, sys.argv.pop(1))()
"""
"""The process reports its own peak, because the one that a parent gets includes the parent's size at the fork."""
_PATIENCE_S: Final = 120


class Cost(msgspec.Struct, frozen=True):
    """What one run took."""

    cpu_s: float
    peak_mb: float


def cost(checkout: Path, words: Sequence[str], expected: str, scratch: Path, bytecode: Path) -> Cost:
    """Run a command in the folder with its inputs. Raises ChaosError unless it prints the text `expected`."""
    entry = "complete" if words[-1].endswith(TAB) else "main"
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": str(checkout),
        "PYTHONPYCACHEPREFIX": str(bytecode),
        "KUBECONFIG": str(scratch / "kubeconfig"),
        LARGE: "1",
    }
    command = [sys.executable, "-c", _PROGRAM, entry, *(word.removesuffix(TAB) for word in words)]
    before = _children_s()
    with subprocess.Popen(
        command, cwd=scratch, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            page = _first_view(process) if words[0] == "ui" else ""
            printed, errors = process.communicate()
        finally:
            process.kill()
    printed += page
    if expected not in printed or "Traceback" in errors:
        raise ChaosError(f"`{' '.join(words)}` has not printed {expected!r}: {printed[:300]} {errors[-600:]}")
    return Cost(round(_children_s() - before, 3), round(int(errors.split()[-2]) * 1024 / 1e6, 1))


def _children_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def _first_view(process: subprocess.Popen[str]) -> str:
    """Poll like a browser until the overview and the timeline have come. Then end the command, and return both."""
    assert process.stdout is not None
    url = process.stdout.readline().strip()
    entries: dict[str, dict[str, object]] = {}
    for _ in range(_PATIENCE_S if url else 0):
        known = {name: str(entry["revision"]) for name, entry in entries.items()}
        news = httpx2.get(f"{url}news", params=known, timeout=_PATIENCE_S, trust_env=False).json()
        entries |= {name: entry for name, entry in news["entries"].items() if entry["document"]}
        if entries.keys() >= {OVERVIEW, TIMELINE}:
            break
    process.send_signal(signal.SIGINT)
    return msgspec.json.encode(entries).decode()
