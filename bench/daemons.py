"""Starts and probes the processes of the light clusters, which have no kubelet."""

import contextlib
import http.client
import subprocess
from collections.abc import Mapping, Sequence
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from bench.objects import LABELS
from chaos import install
from chaos.stage import STATUS_PORT

WITHOUT_LOGIN: Final = {"VIPRING_STATUS_FROM": "0.0.0.0/0,::/0"}
"""Lets everybody read a process's pages. No kubelet tells it its Pod's UID, so nobody could log in."""


def spawn(
    command: Sequence[str],
    log: Path,
    environment: Mapping[str, str],
    *,
    cwd: str | None = None,
    piped: bool = False,
) -> subprocess.Popen[str]:
    """Start a program that appends its output to `log`. If it is `piped`, only its standard error goes there."""
    with log.open("ab") as out:
        return subprocess.Popen(
            command,
            env=environment,
            cwd=cwd,
            stdin=subprocess.PIPE if piped else subprocess.DEVNULL,
            stdout=subprocess.PIPE if piped else out,
            stderr=out,
            text=True,
            # A scheduling group of its own, as a Pod has.
            start_new_session=True,
        )


def speaker_environment(node: str, address: str | IPv4Address, secret: Path) -> dict[str, str]:
    """The variables of a speaker's Pod. `secret` is the directory with the file `secretkey`.

    The takeover is quick, because these benches time the ring and the claims, mostly without a relay.
    """
    return {
        "METALLB_NODE_NAME": node,
        "METALLB_HOST": str(address),
        "METALLB_NAMESPACE": install.NAMESPACE,
        "METALLB_ML_BIND_ADDR": str(address),
        "METALLB_ML_NAMESPACE": install.NAMESPACE,
        "METALLB_ML_LABELS": ",".join(f"{key}={value}" for key, value in LABELS.items()),
        "METALLB_ML_SECRET_KEY_PATH": str(secret),
        "VIPRING_QUICK_TAKEOVER": "true",
        **WITHOUT_LOGIN,
    }


def get(address: str | IPv4Address, path: str, port: int = STATUS_PORT) -> tuple[int, bytes]:
    """The status and the body of a page. The status is 0 if the process does not answer."""
    connection = http.client.HTTPConnection(str(address), port, timeout=10)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read()
    return 0, b""
