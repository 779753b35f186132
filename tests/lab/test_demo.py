"""The demo as a user runs it: every step holds, twice in a row and without root; nothing is left behind."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from chaos.demo import DemoFacts
from tests.lab.support.leftovers import nothing_is_left_of
from tests.namespaces import in_user_namespace


def demo(facts: Path, *flags: str, nodes: int, prefix: tuple[str, ...]) -> tuple[DemoFacts, str]:
    done = subprocess.run(
        [
            *prefix,
            sys.executable,
            "-m",
            "vipring",
            "demo",
            "--nodes",
            str(nodes),
            "--json",
            str(facts),
            *flags,
        ],
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
    return msgspec.json.decode(facts.read_bytes(), type=DemoFacts), done.stdout


def check(facts: DemoFacts, nodes: int, pool: str) -> None:
    everybody = tuple(f"n{number}" for number in range(1, nodes + 1))
    assert facts.external_ip.startswith(pool)
    assert facts.http_status == 200
    assert facts.owner_before in everybody
    assert facts.owner_after in everybody
    assert facts.owner_after != facts.owner_before
    assert 0 < facts.outage_s < 30
    assert facts.members_before == everybody
    assert facts.members_during == tuple(name for name in everybody if name != facts.owner_before)
    assert facts.members_after == everybody
    assert facts.seconds_total < 180
    assert 0 < facts.requests_failed < facts.requests
    assert facts.connections == 100
    if facts.relay == "active":
        assert facts.connections_broken == 0
    else:
        assert (facts.relay, facts.connections_broken) == ("unavailable", 100)
        assert "the kernel refused" in facts.relay_reason
    if facts.relay == "active" and nodes > 2:
        assert facts.last_failure_s is not None
        assert 0 < facts.last_failure_s < 30
    else:
        assert facts.last_failure_s is None


@pytest.mark.timeout(200)
@pytest.mark.parametrize(
    ("nodes", "prefix", "flags"),
    [
        pytest.param(3, (), (), id="as this user"),
        pytest.param(2, tuple(in_user_namespace("--net")), (), id="in a user namespace"),
        pytest.param(2, (), (), id="a lone survivor", marks=pytest.mark.slow(seconds=20)),
        pytest.param(3, (), ("--bgp",), id="by BGP", marks=pytest.mark.slow(seconds=25)),
    ],
)
def test_demo(nodes: int, prefix: tuple[str, ...], flags: tuple[str, ...], tmp_path: Path) -> None:
    facts, said = demo(tmp_path / "facts.json", *flags, nodes=nodes, prefix=prefix)
    check(facts, nodes, pool="198.19.200." if flags else "198.18.1.")
    if facts.relay != "active":
        assert "run the demo as root" in said, "only a lab in a user namespace may lack the relay"
    for step in (
        "kubectl apply -f manifests/vipring.yaml",
        "ipaddresspool.metallb.io/default created",
        "EXTERNAL-IP",
        "HTTP 200",
        "powering off",
        "outage",
        "kube-proxy is simulated",
        f"the dead nginx on {facts.owner_before} is still a ready endpoint",
        "tearing everything down",
    ):
        assert step in said


@pytest.mark.timeout(90)
@pytest.mark.parametrize(
    "number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL], ids=lambda number: number.name
)
@pytest.mark.slow(seconds=15)
def test_a_demo_that_is_stopped_leaves_nothing(number: signal.Signals, tmp_path: Path) -> None:
    with subprocess.Popen(
        [sys.executable, "-u", "-m", "vipring", "demo"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "TMPDIR": str(tmp_path)},
        # Who runs the tests in the background of a shell has SIGINT ignored, and so would the demo.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509 - no threads here
    ) as process:
        assert process.stdout is not None
        said = ""
        for line in process.stdout:
            said += line
            if "powering off" in line:
                break
        process.send_signal(number)
        _, complaint = process.communicate(timeout=30)
    assert "powering off" in said, complaint
    if number == signal.SIGINT:
        assert (process.returncode, complaint) == (130, "demo interrupted\n")
    else:
        assert process.returncode == -number
    nothing_is_left_of(tmp_path)


@pytest.mark.timeout(120)
def test_a_demo_that_fails_says_why_in_one_line(tmp_path: Path) -> None:
    # An openssl that fails stands for every step that does not hold.
    broken = tmp_path / "openssl"
    broken.write_text("#!/bin/sh\necho 'no randomness today' >&2\nexit 1\n")
    broken.chmod(0o755)
    facts = tmp_path / "facts.json"
    done = subprocess.run(
        [sys.executable, "-m", "vipring", "demo", "--json", str(facts)],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        env={**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"},
    )
    assert done.returncode == 1
    assert done.stderr == "demo failed: openssl rand: no randomness today\n"
    assert not facts.exists()
