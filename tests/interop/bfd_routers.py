"""FRR's bfdd and BIRD as the other side of a BFD session, started in a network namespace."""

import contextlib
import json
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

import pytest

from tests.namespaces import ROOT

FRR = Path("/usr/lib/frr")
PATIENCE_S = 20.0


def need(program, package):
    """Fail where a program is missing."""
    if shutil.which(program) is None:
        pytest.fail(f"{program} is missing; install it with: sudo apt-get install {package}")


def make_scratch(stack):
    """A directory that the daemons' own user may enter."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vipring-bfd-")))
    directory.chmod(0o755)
    return directory


class Bfdd:
    """FRR's BFD daemon, and the one that tells it of interfaces."""

    def __init__(self, host, stack, *peers):
        """`peers` are lines of its configuration below `bfd`."""
        need(str(FRR / "bfdd"), "frr")
        if not ROOT:
            pytest.fail("FRR's daemons start as root only")
        self._directory = make_scratch(stack)
        # They change to this user.
        shutil.chown(self._directory, "frr", "frr")
        (self._directory / "zebra.conf").touch()
        (self._directory / "bfdd.conf").write_text("\n".join(["bfd", *peers, "exit", ""]))
        self.processes = {}
        for name in ("zebra", "bfdd"):
            self.start(name, host, stack)

    def start(self, name, host, stack):
        directory = self._directory
        options = [
            "-f",
            f"{name}.conf",
            "-i",
            f"{name}.pid",
            "-z",
            "zebra.api",
            "--vty_socket",
            ".",
            "-P",
            "0",
        ]
        options += ["--log", "stdout", *(["--bfdctl", "bfdd.ctl"] if name == "bfdd" else [])]
        with (directory / f"{name}.log").open("w") as log:
            process = subprocess.Popen(
                [*host.enter, FRR / name, *options], cwd=directory, stdout=log, stderr=subprocess.STDOUT
            )
        self.processes[name] = process
        stack.callback(process.wait)
        stack.callback(process.kill)
        deadline = time.monotonic() + PATIENCE_S
        while not (directory / f"{name}.vty").exists():
            assert process.poll() is None, (directory / f"{name}.log").read_text()
            assert time.monotonic() < deadline, f"{name} does not start"
            time.sleep(0.01)  # between two looks

    def command(self, *lines):
        """What vtysh says."""
        arguments = [part for line in lines for part in ("-c", line)]
        done = subprocess.run(
            ["vtysh", "--vty_socket", str(self._directory), *arguments],
            capture_output=True,
            text=True,
            check=True,
        )
        return done.stdout

    def peers(self):
        """Each session by the peer's address."""
        return {one["peer"]: one for one in json.loads(self.command("show bfd peers json"))}


class Bird:
    """BIRD with nothing but BFD."""

    def __init__(self, host, stack, *neighbours):
        """`neighbours` are lines of its protocol bfd."""
        need("bird", "bird2")
        self._directory = make_scratch(stack)
        lines = ["router id 198.18.0.2;", "protocol device {}", "protocol bfd {", *neighbours, "}", ""]
        (self._directory / "bird.conf").write_text("\n".join(lines))
        command = ["bird", "-f", "-c", "bird.conf", "-s", "bird.ctl", "-P", "bird.pid"]
        self.process = subprocess.Popen([*host.enter, *command], cwd=self._directory)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)

    def sessions(self):
        """State by the peer's address; empty while it starts."""
        with contextlib.suppress(subprocess.CalledProcessError):
            done = subprocess.run(
                ["birdc", "-s", str(self._directory / "bird.ctl"), "show", "bfd", "sessions"],
                capture_output=True,
                text=True,
                check=True,
            )
            rows = [line.split() for line in done.stdout.splitlines()]
            return {row[0]: row[2] for row in rows if len(row) > 5 and row[0] != "IP"}
        return {}
