"""Reads the interfaces that MetalLB's ConfigMap `metallb-excludel2` excludes from layer 2, if it is mounted.

Imports almost nothing, since the list is needed before the responder is forked.
"""

import os
lazy import re

lazy import msgspec

from announcer.errors import ResponderError
lazy from announcer.layer2.segment.interfaces import compile_exclude

FILE = "/etc/metallb/excludel2.yaml"
KEY = "announcedInterfacesToExclude"


def excluded_interfaces(path: str = FILE) -> list[str] | None:
    """Return the regular expressions for excluded interfaces, or None if the file does not exist.

    Raise ResponderError if it is invalid. A child process parses it, so that the responder, which is forked later,
    does not keep the YAML library in memory.
    """
    if not os.path.exists(path):
        return None
    reading, writing = os.pipe()
    pid = os.fork()
    if pid == 0:
        status = 1
        try:
            status = _write(path, writing)
        finally:
            os._exit(status)
    os.close(writing)
    with open(reading, encoding="utf-8") as pipe:
        output = pipe.read()
    if os.waitpid(pid, 0)[1]:
        raise ResponderError(f"{path}: {output or 'cannot be read'}")
    return output.split("\0")[:-1]


def _write(path: str, descriptor: int) -> int:
    """Write the expressions, each followed by a NUL, or an error message. Return the exit status."""
    with open(descriptor, "w", encoding="utf-8") as pipe, open(path, "rb") as file:
        try:
            document = msgspec.yaml.decode(file.read(), type=dict[str, object] | None) or {}
            patterns = msgspec.convert(document.get(KEY) or [], list[str])
            compile_exclude(patterns)
        except (msgspec.DecodeError, ResponderError, re.error) as error:
            pipe.write(f"{KEY} must be a list of regular expressions: {' '.join(str(error).split())}")
            return 1
        pipe.writelines(f"{pattern}\0" for pattern in patterns)
    return 0
