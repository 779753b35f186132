"""The demo as a user runs it: every step holds, also without root, and nothing is left behind.

tests/kube/test_published.py runs it from the image.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.support.demo_runs import check_demo
from tests.lab.support.leftovers import nothing_is_left_of
from tests.namespaces import in_user_namespace


@pytest.mark.timeout(200)
@pytest.mark.parametrize(
    ("nodes", "prefix", "flags"),
    [
        pytest.param(3, (), (), id="as this user", marks=pytest.mark.slow(seconds=25)),
        pytest.param(2, tuple(in_user_namespace("--net")), (), id="in a user namespace"),
        pytest.param(2, (), (), id="a lone survivor", marks=pytest.mark.slow(seconds=20)),
        pytest.param(3, (), ("--bgp",), id="by BGP", marks=pytest.mark.slow(seconds=25)),
    ],
)
def test_demo(nodes: int, prefix: tuple[str, ...], flags: tuple[str, ...], tmp_path: Path) -> None:
    facts = tmp_path / "facts.json"
    command = [
        *prefix,
        sys.executable,
        "-m",
        "vipring",
        "demo",
        f"--nodes={nodes}",
        f"--json={facts}",
        *flags,
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=180, check=False)
    assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
    check_demo(facts, done.stdout, nodes=nodes, pool="198.19.200." if flags else "198.18.1.")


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
