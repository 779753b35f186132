"""The shell of `vipring lab`: the README's files and the printed commands work, and no packet leaves the lab.

The lab and the commands run in a network namespace that plays the user's machine, with a default route of its own.
"""

import contextlib
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import takewhile

import pytest

from chaos import install
from tests.namespaces import Namespace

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
    printed: list[str] = field(default_factory=list)

    def line(self, part: str) -> str:
        """The last line with this text that the lab has printed."""
        found = [line for line in self.printed if part in line]
        assert found, self.printed
        return found[-1]

    def run_printed(self, part: str) -> subprocess.CompletedProcess[str]:
        """Run a printed line in a shell, after the printed exports."""
        exports = [line for line in self.printed if line.startswith("export ")]
        return self.run("sh", "-ec", "\n".join([*exports, self.line(part)]), exported=False)

    def wait_until_well(self) -> dict:
        seen = self.run(*VIPRING, "status", "--wait", "--timeout", "60", "--json")
        assert seen.returncode == 0, seen.stdout
        return json.loads(seen.stdout)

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

    def run_offered(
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
        made.printed = [line.rstrip() for line in takewhile(lambda line: "stop with" not in line, lab.stdout)]
        made.kubeconfig = made.line("export KUBECONFIG=").partition("=")[2]
        made.wait_until_well()
        yield made


def test_the_lab_prints_its_status_and_a_command_that_reaches_the_example_service(machine: Machine) -> None:
    assert "All is well: 1 of 1 address announced" in machine.line("speakers ready")
    assert "Welcome to nginx" in machine.run_printed("curl http://").stdout
    assert machine.packets_left() == 0


@pytest.mark.parametrize("exported", [True, False], ids=["$KUBECONFIG", "--kubeconfig"])
def test_doctor_refuses_and_offers_a_command_that_connects(machine: Machine, exported: bool) -> None:
    flags = () if exported else ("--kubeconfig", machine.kubeconfig)
    before = machine.packets_left()
    refused = machine.run(*VIPRING, "doctor", "--connect", "--json", *flags, exported=exported)
    assert (machine.packets_left() - before, refused.returncode, refused.stdout) == (0, 2, "")
    done = machine.run_offered(refused, exported=exported)
    assert [each["outcome"] for each in json.loads(done.stdout)["connections"]] == ["connected"]
    assert machine.packets_left() == before


def test_drill_refuses_and_offers_a_command_that_measures(machine: Machine) -> None:
    before = machine.packets_left()
    refused = machine.run(*VIPRING, "drill", "nginx", "--yes", "--json")
    assert (machine.packets_left() - before, refused.returncode, refused.stdout) == (0, 1, "")
    done = machine.run_offered(refused)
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


def test_the_readmes_files_apply_and_a_pool_of_any_range_is_reached_inside_the_lab(machine: Machine) -> None:
    before = machine.packets_left()
    address = "198.19.250.240"
    resources = install.manifest("example-resources.yaml").read_text()
    edited = re.sub(r"[0-9.]+-[0-9.]+", f"{address}/32", resources)
    nginx = install.manifest("example-nginx.yaml").read_text()
    # The controller would leave an address of the former range to its Service for some seconds.
    assert machine.run("kubectl", "delete", "service", "nginx").returncode == 0
    for text in (edited, nginx):
        applied = machine.run("kubectl", "apply", "-f", "-", text=text)
        assert (applied.returncode, applied.stderr) == (0, "")
    client = shlex.split(machine.line("curl http://").partition(" curl ")[0])
    curl = [
        "curl",
        "-sS",
        "--noproxy",
        "*",
        "--max-time",
        "1",
        "--retry",
        "30",
        "--retry-delay",
        "1",
        "--retry-all-errors",
    ]
    assert "Welcome to nginx" in machine.run(*client, *curl, f"http://{address}/").stdout
    assert machine.packets_left() == before


def test_the_printed_commands_cut_and_restore_a_nodes_power(machine: Machine) -> None:
    def answers() -> bool:
        client = shlex.split(machine.line("curl http://").partition(" curl ")[0])
        return machine.run(*client, "ping", "-c1", "-W1", "198.18.0.11").returncode == 0

    assert machine.run_printed("--power-off").stdout == "n1 is powered off\n"
    assert not answers()
    assert machine.run_printed("--power-off").stdout == "n1 is already powered off\n"
    assert machine.run_printed("--power-on").stdout == "n1 is powered on\n"
    assert answers()
    unknown = machine.run(*VIPRING, "lab", "--power-off", "n9")
    assert (unknown.returncode, unknown.stderr) == (
        1,
        "lab: node 'n9': there is no such node; the nodes are n1, n2\n",
    )
    elsewhere = machine.run(*VIPRING, "lab", "--power-off", "n1", exported=False)
    assert (elsewhere.returncode, "names no running lab" in elsewhere.stderr) == (1, True)
