"""`drill` and `doctor --connect` in the shell of `vipring lab`: no packet leaves the lab.

The lab and the commands run in a network namespace that plays the user's machine, with a default route of its own.
"""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from chaos import install
from tests.interop.network import Namespace

pytestmark = pytest.mark.timeout(240)

VIPRING = (sys.executable, "-m", "vipring")
DEFAULT_ROUTE = """
link set lo up
link add uplink type veth peer name router
link set uplink up
link set router up
address add 198.19.255.2/24 dev uplink
neighbour add 198.19.255.1 lladdr 02:00:00:00:ff:01 dev uplink
route add default via 198.19.255.1
"""
COUNTER = """
table ip machine {
    counter left {}
    chain out { type filter hook postrouting priority 0; oifname uplink counter name left; }
}
"""


@dataclass
class Machine:
    """The user's machine, on which a lab runs."""

    network: Namespace
    kubeconfig: str = ""

    def run(self, *command: str, exported: bool = True, text: str = "") -> subprocess.CompletedProcess[str]:
        environment = {**os.environ, "KUBECONFIG": self.kubeconfig if exported else os.devnull}
        return subprocess.run(
            [*self.network.enter, *command],
            env=environment,
            input=text,
            capture_output=True,
            text=True,
            check=False,
        )

    def packets_left(self) -> int:
        """The packets that have taken the default route."""
        listed = json.loads(self.run("nft", "--json", "list counter ip machine left").stdout)
        return listed["nftables"][-1]["counter"]["packets"]

    def offered(
        self, refused: subprocess.CompletedProcess[str], **options
    ) -> subprocess.CompletedProcess[str]:
        """Run the command that a refusal ends with."""
        assert "this cluster is a lab" in refused.stderr
        return self.run(*shlex.split(refused.stderr.splitlines()[-1]), **options)


@pytest.fixture(scope="module")
def machine() -> Iterator[Machine]:
    with contextlib.ExitStack() as stack:
        made = Machine(Namespace(None, stack))
        made.network.run("ip", "-batch", "-", text=DEFAULT_ROUTE)
        made.network.run("nft", "-f", "-", text=COUNTER)
        command = [*made.network.enter, "setpriv", "--pdeathsig", "TERM", *VIPRING, "lab", "--nodes", "2"]
        lab = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        stack.callback(lab.terminate)
        exports = (
            line.strip().partition("=")[2] for line in lab.stdout if line.startswith("export KUBECONFIG=")
        )
        made.kubeconfig = next(exports, "")
        assert made.kubeconfig, "the lab did not start"
        _serve(made)
        yield made


def _serve(machine: Machine) -> None:
    """An echo Service on TCP, announced and with both Pods as its endpoints."""
    *pods, service = install.echo_objects(["n1", "n2"], {"echo": ()})
    service["spec"]["ports"][0]["protocol"] = "TCP"
    objects = json.dumps({"apiVersion": "v1", "kind": "List", "items": [*pods, service]})
    applied = machine.run("kubectl", "create", "--validate=false", "-f", "-", text=objects)
    assert applied.returncode == 0, applied.stderr
    deadline = time.monotonic() + 120
    while True:
        seen = machine.run(*VIPRING, "status", "--wait", "--timeout", "60", "--json")
        if seen.returncode == 0 and json.loads(seen.stdout)["addresses"]:
            return
        assert time.monotonic() < deadline, seen.stdout


@pytest.mark.parametrize("exported", [True, False], ids=["$KUBECONFIG", "--kubeconfig"])
def test_doctor_refuses_and_offers_a_command_that_connects(machine: Machine, exported: bool) -> None:
    flags = () if exported else ("--kubeconfig", machine.kubeconfig)
    before = machine.packets_left()
    refused = machine.run(*VIPRING, "doctor", "--connect", "--json", *flags, exported=exported)
    assert (machine.packets_left() - before, refused.returncode, refused.stdout) == (0, 2, "")
    done = machine.offered(refused, exported=exported)
    assert [each["outcome"] for each in json.loads(done.stdout)["connections"]] == ["connected"]
    assert machine.packets_left() == before


def test_drill_refuses_and_offers_a_command_that_measures(machine: Machine) -> None:
    before = machine.packets_left()
    refused = machine.run(*VIPRING, "drill", "echo", "--yes", "--json")
    assert (machine.packets_left() - before, refused.returncode, refused.stdout) == (0, 1, "")
    done = machine.offered(refused)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["gap_ms"] > 0
    assert machine.packets_left() == before


def test_a_kubeconfig_that_kubectl_has_rewritten_is_refused_too(machine: Machine, tmp_path) -> None:
    (tmp_path / "config").write_text(machine.run("kubectl", "config", "view", "--flatten", "--minify").stdout)
    refused = machine.run(*VIPRING, "doctor", "--connect", f"--kubeconfig={tmp_path}/config", exported=False)
    assert "this cluster is a lab" in refused.stderr


def test_the_counter_sees_a_packet_to_an_address_of_the_lab(machine: Machine) -> None:
    before = machine.packets_left()
    send = "import socket; socket.socket(type=socket.SOCK_DGRAM).sendto(b'', ('198.18.1.0', 7))"
    machine.run(sys.executable, "-c", send)
    assert machine.packets_left() == before + 1
