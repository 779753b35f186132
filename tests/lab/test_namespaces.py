"""The namespaces of tests/namespaces.py are new ones, and they end even when the process that made them is killed."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.support.leftovers import nothing_is_left_of

REPOSITORY = Path(__file__).parents[2]
SAYS_ITS_NETWORK = "readlink /proc/self/ns/net"
MAKERS = {
    "isolated": f"subprocess.run([*ISOLATED, 'sh', '-c', 'setsid sleep 100 & {SAYS_ITS_NETWORK}; wait'])",
    "nested": f"subprocess.run([*Namespace(Namespace(None, stack), stack).enter, 'sh', '-c', '{SAYS_ITS_NETWORK}'])",
}
PROGRAM = """
import contextlib, subprocess, sys
from tests.namespaces import ISOLATED, Namespace
stack = contextlib.ExitStack()
{}
sys.stdin.read()
"""


@pytest.mark.parametrize("maker", MAKERS)
def test_nothing_outlives_a_killed_test(maker, tmp_path):
    with subprocess.Popen(
        [sys.executable, "-c", PROGRAM.format(MAKERS[maker])],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        cwd=REPOSITORY,
        env=os.environ | {"TMPDIR": str(tmp_path)},
    ) as test:
        try:
            network = test.stdout.readline().strip()
        finally:
            test.kill()
    assert network.startswith("net:")
    assert network != os.readlink("/proc/self/ns/net")
    nothing_is_left_of(tmp_path)
