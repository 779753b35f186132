"""Capabilities, name, memory and scheduling of a child process: Linux calls that the standard library lacks."""

import ctypes
import os
import struct
from collections.abc import Collection
from typing import Literal

type Capability = Literal["NET_ADMIN", "NET_RAW"]
"""A Linux capability, named as in a Pod's securityContext."""

_CAPABILITIES: dict[Capability, int] = {"NET_ADMIN": 1 << 12, "NET_RAW": 1 << 13}
_PR_SET_PDEATHSIG = 1
_PR_SET_NAME = 15
_PR_SET_NO_NEW_PRIVS = 38
_CAPABILITY_VERSION_3 = 0x20080522
_SIGKILL = 9
_SCHED_SETATTR = {"x86_64": 314, "aarch64": 274}
"""The syscall number of sched_setattr(2) by architecture. glibc has no wrapper for it before 2.41."""
_SHORTEST_SLICE_NS = 100_000
_POINTER_BYTES = 8

_libc = ctypes.CDLL(None, use_errno=True)


def keep_only(capabilities: Collection[Capability]) -> None:
    """Drop all capabilities except the given ones, and set no_new_privs. Raises OSError.

    A capability that the process lacks is silently skipped. Use `holds` to check for it.
    """
    _prctl(_PR_SET_NO_NEW_PRIVS, 1)
    kept = sum(_CAPABILITIES[name] for name in set(capabilities) if holds(name))
    # Clearing the inheritable set also clears the ambient set (capabilities(7)), which has no prctl before Linux 4.3.
    _capability_call("capset", (kept, kept, 0, 0, 0, 0))


def drop(capability: Capability) -> None:
    """Drop one capability for good, also for programs that are executed later.

    Call it before threads start. Raises OSError.
    """
    _prctl(_PR_SET_NO_NEW_PRIVS, 1)
    sets = _capability_call("capget")
    _capability_call("capset", (*(each & ~_CAPABILITIES[capability] for each in sets[:3]), *sets[3:]))


def holds(capability: Capability) -> bool:
    """Whether the capability is in the permitted set of this process. Raises OSError."""
    return bool(_capability_call("capget")[1] & _CAPABILITIES[capability])


def _capability_call(call: str, masks: tuple[int, ...] = (0,) * 6) -> tuple[int, ...]:
    """Call capget(2) or capset(2), and return the sets."""
    # `header` is a struct __user_cap_header_struct. `sets` has the effective, permitted and inheritable masks for
    # capabilities 0 to 31, and then for 32 to 63.
    header = ctypes.create_string_buffer(struct.pack("=Ii", _CAPABILITY_VERSION_3, 0))
    sets = ctypes.create_string_buffer(struct.pack("=6I", *masks))
    _checked(call, getattr(_libc, call)(header, sets))
    return struct.unpack_from("=6I", sets.raw)


def die_with_parent() -> None:
    """Have the kernel kill this process when the thread that forked it ends. Raises OSError."""
    _prctl(_PR_SET_PDEATHSIG, _SIGKILL)


def set_name(name: str) -> None:
    """Set what `ps -o comm` shows, at most 15 bytes. Raises OSError."""
    _checked("prctl", _libc.prctl(_PR_SET_NAME, ctypes.c_char_p(name.encode()), 0, 0, 0))


def release_memory() -> None:
    """Return freed memory to the kernel, if the C library can (malloc_trim(3))."""
    trim = getattr(_libc, "malloc_trim", None)
    if trim is not None:
        trim(ctypes.c_size_t(0))


def shorten_time_slice() -> None:
    """Ask the scheduler for the shortest time slice, so that this process preempts others when it wakes.

    Needs no privilege. It has no effect before Linux 6.12, or on a process with another scheduling policy.
    """
    number = _SCHED_SETATTR.get(os.uname().machine)
    if number is None or struct.calcsize("P") != _POINTER_BYTES or os.sched_getscheduler(0) != os.SCHED_OTHER:
        return
    nice = os.getpriority(os.PRIO_PROCESS, 0)
    # struct sched_attr: size, policy (SCHED_OTHER), flags, nice, priority, runtime, deadline, period
    attributes = struct.pack("=IIQiIQQQ", 48, os.SCHED_OTHER, 0, nice, 0, _SHORTEST_SLICE_NS, 0, 0)
    # Ignore the result: if a seccomp filter refuses the call, the process keeps the default time slice.
    _libc.syscall(ctypes.c_long(number), 0, ctypes.create_string_buffer(attributes, len(attributes)), 0)


def _prctl(option: int, argument: int) -> None:
    zero = ctypes.c_ulong(0)
    _checked("prctl", _libc.prctl(option, ctypes.c_ulong(argument), zero, zero, zero))


def _checked(call: str, result: int) -> None:
    if result != 0:
        error = ctypes.get_errno()
        raise OSError(error, f"{call} failed")
