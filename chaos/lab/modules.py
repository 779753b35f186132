"""Loads the kernel modules that labs and tests need, and that Linux does not load on demand."""

import contextlib
import subprocess
from pathlib import Path
from typing import Final, Literal

from chaos.lab.errors import LabError
from chaos.lab.tools import tool_environment

Module = Literal["br_netfilter", "ip_tables", "ip6_tables", "nf_nat_ftp", "nf_nat_tftp"]

_SIGNS: Final[dict[Module, str]] = {
    "br_netfilter": "/proc/sys/net/bridge",
    "ip_tables": "/proc/net/ip_tables_names",
    "ip6_tables": "/proc/net/ip6_tables_names",
}
"""Files that also show a module that is built into the kernel."""


def load(*modules: Module) -> None:
    """Load those that are missing. Raises LabError with the command for the host, if this process cannot."""
    if not (missing := [each for each in modules if not _present(each)]):
        return
    command = ["modprobe", "-a", *missing]
    with contextlib.suppress(FileNotFoundError):
        if not subprocess.run(command, capture_output=True, env=tool_environment(), check=False).returncode:
            return
    raise LabError(
        f"the kernel has not loaded {' and '.join(missing)}; run this on the host: sudo {' '.join(command)}"
    )


def _present(module: Module) -> bool:
    if module in _SIGNS:
        return Path(_SIGNS[module]).exists()
    # A kernel without /proc/modules has built in all that it has.
    return Path("/sys/module", module).exists() or not Path("/proc/modules").exists()
