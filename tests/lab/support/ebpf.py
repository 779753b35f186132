"""An eBPF program that is attached to nothing, and only shows its name in /proc/kallsyms."""

import ctypes
import os
import platform
import struct
from contextlib import contextmanager

_BPF_SYSCALL = {"x86_64": 321, "aarch64": 280}
_PROG_LOAD = 5
_SOCKET_FILTER = 1
_RETURN_ZERO = bytes.fromhex("b700000000000000 9500000000000000")


@contextmanager
def loaded_program(name):
    """Keep a program of this name loaded. Nothing is loaded where the kernel refuses it, as in a user namespace."""
    code = ctypes.create_string_buffer(_RETURN_ZERO)
    licence = ctypes.create_string_buffer(b"")
    request = struct.pack(
        "=IIQQ24x16s", _SOCKET_FILTER, 2, ctypes.addressof(code), ctypes.addressof(licence), name.encode()
    )
    descriptor = ctypes.CDLL(None).syscall(
        _BPF_SYSCALL[platform.machine()], _PROG_LOAD, request, len(request)
    )
    try:
        yield
    finally:
        if descriptor >= 0:
            os.close(descriptor)
