"""A watch on a dead API server is noticed by the kernel's keep-alive, long before the watch would end by itself."""

import json
import re
import shutil
import subprocess
import sys

import pytest

from tests import namespaces

TOOLS = {"nft": "nftables", "ip": "iproute2", **namespaces.TOOLS}


def test_vanished_api_server_is_noticed() -> None:
    for tool, package in TOOLS.items():
        if shutil.which(tool) is None:
            pytest.fail(f"{tool} is missing: apt-get install {package}")
    command = [
        *namespaces.in_user_namespace("--net"),
        sys.executable,
        "-m",
        "tests.lab.support.half_open_api",
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=50, check=False)
    assert done.returncode == 0, done.stderr
    outcome = json.loads(done.stdout)
    assert outcome["recovered"] is True
    assert re.match(r"watch http://127\.0\.0\.1:\d+/x: the connection broke off: ", outcome["error"]), (
        outcome["error"]
    )
