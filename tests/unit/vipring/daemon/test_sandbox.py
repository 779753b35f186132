"""A process that is refused Unix sockets. A stub stands in for AppArmor."""

import os
import subprocess
import sys

import pytest

CONFINED = """
import _socket, errno, os
def refuse(*_):
    raise OSError(errno.EACCES, os.strerror(errno.EACCES))
_socket.socketpair = refuse
from vipring.__main__ import main
main()
"""
CHART = '{"namespace": "lb", "fullname": "metallb", "crds": true, "daemon_set": {}}'


@pytest.mark.parametrize("program", ["speaker", "controller", "reporter", "helm-hook", "create-secret"])
def test_it_ends_with_one_line_that_names_the_way_out(program):
    done = subprocess.run(
        [sys.executable, "-c", CONFINED, program],
        env=os.environ | {"VIPRING_CHART": CHART},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert (done.returncode, done.stdout) == (1, "")
    (line,) = done.stderr.splitlines()
    assert "Unix sockets are refused (Permission denied)" in line
    assert "securityContext.appArmorProfile.type=Unconfined" in line
