"""A program for the image's Python, in an empty network namespace.

It fails if the image lacks something that vipring uses.
"""

import contextlib
import fcntl
import importlib
import importlib.metadata
import io
import os
import re
import socket
import ssl
import struct
import sys
import threading
import time
import traceback
from pathlib import PurePath

import typer.main

from announcer.child.start import spawn
from vipring import cli, manual

SIOCSIFFLAGS = 0x8914
IFF_UP = 1


def modules_load() -> None:
    # `importlib.metadata.files` would leave out the sources, which the image lacks.
    record = importlib.metadata.distribution("vipring").read_text("RECORD")
    files = list(map(PurePath, re.findall(r"^(.+\.py),", record, re.MULTILINE)))
    assert len(files) > 100
    for file in files:
        if file.parts[0] != "chaos" and file.stem != "__main__":
            module = importlib.import_module(".".join(file.with_suffix("").parts).removesuffix(".__init__"))
            # This loads what the module imports lazily.
            for name in list(vars(module)):
                getattr(module, name)


def commands_have_help() -> None:
    group = typer.main.get_command(cli.app)
    for name in group.commands.keys() - {"demo", "chaos", "lab"}:
        with contextlib.redirect_stdout(io.StringIO()) as shown, contextlib.suppress(SystemExit):
            group([name, "--help"], prog_name="vipring")
        assert f"usage: vipring {name}" in shown.getvalue().lower(), name
    assert cli.version.__doc__
    assert manual.entry("NotInstalled")


def children_start() -> None:
    for module in ("announcer.bfd", "announcer.relay"):
        channel, pid = spawn(module)
        channel.close()
        assert os.waitpid(pid, 0)[1] == 0, module


def tracebacks_have_files_and_lines() -> None:
    try:
        manual.entry(None)
    except AttributeError:
        frame = traceback.extract_tb(sys.exc_info()[2])[-1]
    assert frame.filename == "/venv/lib/python3.15/site-packages/vipring/manual.py"
    assert frame.lineno > manual.entry.__code__.co_firstlineno
    assert frame.colno is None


def names_resolve() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        fcntl.ioctl(server, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
        # Without a resolv.conf, glibc asks this address.
        server.bind(("127.0.0.1", 53))

        def answer() -> None:
            query, client = server.recvfrom(512)
            header = query[:2] + struct.pack("!5H", 0x8180, 1, 1, 0, 0)
            record = struct.pack("!3HIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton("198.18.0.1")
            server.sendto(header + query[12:] + record, client)

        threading.Thread(target=answer, daemon=True).start()
        assert socket.getaddrinfo("api.test", "https", socket.AF_INET)[0][4] == ("198.18.0.1", 443)
    assert socket.getprotobyname("ipv6-icmp") == socket.IPPROTO_ICMPV6


def data_files_are_found() -> None:
    assert len(ssl.create_default_context().get_ca_certs()) > 50
    assert sys.stdout.encoding == sys.getfilesystemencoding() == "utf-8"
    for encoding in ("utf-16", "utf-8-sig", "cp1252", "gb18030", "idna"):
        assert "ä".encode(encoding).decode(encoding) == "ä"
    os.environ["TZ"] = "Asia/Tokyo"
    time.tzset()
    assert time.localtime(0).tm_hour == 9


if __name__ == "__main__":
    modules_load()
    commands_have_help()
    children_start()
    tracebacks_have_files_and_lines()
    names_resolve()
    data_files_are_found()
