"""A responder and a lab on a platform without the calls of newer kernels.

Run it as a program. It prints as JSON what they did.

The argument is the error that a seccomp filter gives for them, or `missing` for a Python that lacks the functions too.
"""

import ctypes
import errno
import json
import os
import platform
import struct
import sys
import tempfile
from pathlib import Path

import anyio

from announcer.child.handle import reap
from announcer.layer2.process.filters import assembled
from announcer.layer2.process.handle import describe_exit
from chaos.lab.lab import Lab
from tests.lab.support.services import SETTINGS, log, shell_pod, until

_PIDFD_OPEN = 434
_MOUNT_SETATTR = 442
_MEMFD_CREATE = {"x86_64": 319, "aarch64": 279}
_FORGET = "import os\nfor name in ('pidfd_open', 'memfd_create', 'O_PATH'):\n    vars(os).pop(name, None)\n"


def refuse_new_calls(error: int) -> None:
    """For this process and all that it starts."""
    calls = (_PIDFD_OPEN, _MOUNT_SETATTR, _MEMFD_CREATE[platform.machine()])
    program = assembled(
        (0x20, 0, 0, 0),  # load the number of the call
        *((0x15, len(calls) - at, 0, number) for at, number in enumerate(calls)),
        (0x06, 0, 0, 0x7FFF0000),  # SECCOMP_RET_ALLOW
        (0x06, 0, 0, 0x00050000 | error),  # SECCOMP_RET_ERRNO
    )
    memory = ctypes.create_string_buffer(program)
    libc = ctypes.CDLL(None)
    assert libc.prctl(38, 1, 0, 0, 0) == 0, "PR_SET_NO_NEW_PRIVS"
    assert libc.prctl(22, 2, struct.pack("@HP", len(program) // 8, ctypes.addressof(memory)), 0, 0) == 0


def fork_and_reap() -> str:
    pid = os.fork()
    if pid == 0:
        os._exit(3)
    return describe_exit(reap(pid))


async def in_a_container() -> str:
    script = (
        "for place in /usr /dev/shm; do test -w $place && echo writable || echo read-only; done; "
        "echo end; sleep 60"
    )
    async with Lab(1, settings=SETTINGS) as lab:
        await lab.apply([shell_pod("old", script)])
        await until(lab, "old", "runs", lambda pod: pod.status.phase == "Running")
        return await log(lab, "old", "end\n")


if __name__ == "__main__":
    refuse_new_calls(getattr(errno, sys.argv[1], errno.ENOSYS))
    with tempfile.TemporaryDirectory() as site:
        if sys.argv[1] == "missing":
            Path(site, "sitecustomize.py").write_text(_FORGET)
            os.environ["PYTHONPATH"] += f":{site}"
            exec(_FORGET)
        print(json.dumps([fork_and_reap(), *anyio.run(in_a_container).split()]))
