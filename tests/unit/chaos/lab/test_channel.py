"""The lab's processes write messages to standard output, and nothing else may."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow(seconds=1)

LOGS = """
from chaos.lab.channel import Reply, log_elsewhere, write
log_elsewhere()
from cluster.api.events import log
log.warning("eventsLost", count=1)
write(1, Reply(id=7))
"""


def test_a_log_line_is_no_message() -> None:
    done = subprocess.run([sys.executable, "-c", LOGS], capture_output=True, text=True, check=True)
    assert done.stdout == '{"id":7}\n'
    assert "eventsLost" in done.stderr
