"""The seccomp profile RuntimeDefault, as far as the lab has it (seccomp(2)).

A runtime's profile lists the calls that it allows. This one refuses the best-known of the others, also with EPERM.
"""

import ctypes
import errno
import os
import struct
from collections.abc import Collection
from typing import Final

_MACHINES: Final = {"x86_64": 0xC000003E, "aarch64": 0xC00000B7}
"""AUDIT_ARCH_* of linux/audit.h."""
_REFUSED: Final = {
    "add_key": ((248, 217), ""),
    "request_key": ((249, 218), ""),
    "keyctl": ((250, 219), ""),
    "userfaultfd": ((323, 282), ""),
    "io_uring_setup": ((425, 425), ""),
    "pivot_root": ((155, 41), ""),
    "mount": ((165, 40), "SYS_ADMIN"),
    "umount2": ((166, 39), "SYS_ADMIN"),
    "unshare": ((272, 97), "SYS_ADMIN"),
    "setns": ((308, 268), "SYS_ADMIN"),
    "bpf": ((321, 280), "SYS_ADMIN"),
    "perf_event_open": ((298, 241), "SYS_ADMIN"),
    "pidfd_getfd": ((438, 438), "SYS_PTRACE"),
}
"""Each call's numbers in the order of _MACHINES, and the capability with which it is allowed."""

_LOAD = 0x20
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06
_NUMBER_AT = 0
_MACHINE_AT = 4
_ALLOW = 0x7FFF0000
_REFUSE = 0x00050000 | errno.EPERM
_PR_SET_SECCOMP = 22
_MODE_FILTER = 2


def confine(capabilities: Collection[str]) -> None:
    """Filter the calls of this process and its children. It must still have CAP_SYS_ADMIN. Raises OSError."""
    machine = os.uname().machine
    if machine not in _MACHINES:
        raise OSError(f"the lab has no seccomp profile for {machine}; it has {', '.join(_MACHINES)}")
    column = list(_MACHINES).index(machine)
    steps = [
        (_LOAD, 0, 0, _MACHINE_AT),
        (_JUMP_IF_EQUAL, 1, 0, _MACHINES[machine]),
        (_RETURN, 0, 0, _REFUSE),
        (_LOAD, 0, 0, _NUMBER_AT),
    ]
    for numbers, allowed_by in _REFUSED.values():
        if allowed_by not in capabilities:
            steps += [(_JUMP_IF_EQUAL, 0, 1, numbers[column]), (_RETURN, 0, 0, _REFUSE)]
    steps.append((_RETURN, 0, 0, _ALLOW))
    code = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    if ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_SECCOMP, _MODE_FILTER, program, 0, 0) != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"prctl SECCOMP: {os.strerror(number)}")
