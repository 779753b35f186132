"""Process 1 of a guest. It runs the cases that guest.py names on the second serial port.

Each case is a fork, because importing takes seconds under emulation.
"""

import gc
import importlib
import json
import os
import signal
import tempfile
import traceback
import tty
from collections.abc import Callable
from typing import NoReturn

from announcer.child import start
from tests.kernels import forking
from tests.namespaces import fork_init, isolate

LIMIT_S = 300
"""By the guest's clock."""


def run(case: Callable[[], None]) -> tuple[int, str]:
    """The exit status and output of a case, which is process 1 of its own namespaces."""
    with tempfile.TemporaryFile() as output:
        if not (pid := fork_init()):
            _child(case, output.fileno())

        def kill(*_: object) -> None:
            os.write(output.fileno(), f"killed after {LIMIT_S} s".encode())
            os.kill(pid, signal.SIGKILL)

        before = signal.signal(signal.SIGALRM, kill)
        signal.alarm(LIMIT_S)
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        signal.alarm(0)
        signal.signal(signal.SIGALRM, before)
        output.seek(0)
        return status, output.read().decode(errors="replace")


def _child(case: Callable[[], None], output: int) -> NoReturn:
    try:
        os.dup2(output, 1)
        os.dup2(output, 2)
        isolate()
        gc.freeze()
        gc.enable()
        case()
    except BaseException:  # noqa: BLE001 - the test shows it
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def main() -> None:
    assert os.getpid() == 1, "this runs only in a guest"
    start.spawn = forking.spawn
    gc.disable()
    path = os.environ["PATH"]
    with open("/dev/ttyS1") as requests, open("/dev/ttyS1", "w") as answers:
        tty.setraw(requests)
        print(json.dumps(os.uname().release), file=answers, flush=True)
        for line in requests:
            module, name, folders = json.loads(line)
            os.environ["PATH"] = os.pathsep.join([*folders, path])
            print(json.dumps(run(importlib.import_module(module).CASES[name])), file=answers, flush=True)


if __name__ == "__main__":
    main()
