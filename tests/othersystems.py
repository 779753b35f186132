"""Imitates macOS and Windows on Linux: `python -m tests.othersystems darwin|win32 ARGUMENTS OF VIPRING`.

The project's own modules see the other system's `sys.platform`, miss what it lacks, and meet the behaviour listed
here. Libraries see Linux, except for the event loop and the standard streams. Paths keep Linux's syntax.
The lists hold what the project uses somewhere. `make lint` has mypy check all other names.
"""

import asyncio
import builtins
import errno
import io
import os
import runpy
import selectors
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

SYSTEMS = ("darwin", "win32")
_OWN = frozenset(
    (
        "announcer",
        "chaos",
        "cluster",
        "controller",
        "election",
        "gossip",
        "reporter",
        "speaker",
        "tools",
        "vipring",
    )
)
_ONLY_LINUX = {
    "os": ("memfd_create", "pidfd_open", "sched_", "eventfd", "pipe2"),
    "select": ("epoll", "EPOLL"),
    "socket": (
        "AF_NETLINK",
        "AF_PACKET",
        "PACKET_",
        "MSG_ERRQUEUE",
        "SO_BINDTODEVICE",
        "SO_MARK",
        "TCP_INFO",
        "TCP_USER_",
    ),
    "time": ("CLOCK_BOOTTIME",),
}
_ONLY_UNIX = {
    "os": ("fork", "getuid", "geteuid", "killpg", "setsid", "uname", "O_CLOEXEC", "O_NONBLOCK", "WNOHANG"),
    "select": ("poll", "POLL"),
    "signal": ("SIGHUP", "SIGKILL", "SIGCHLD", "SIGPIPE", "SIGUSR", "SIGALRM", "SIGSTOP", "pthread_", "alarm"),
    "socket": ("AF_UNIX", "MSG_DONTWAIT", "SO_REUSEPORT"),
    "time": ("CLOCK_", "clock_gettime", "tzset"),
}  # a table  # fmt: skip
"""The beginnings of the names that the other systems lack, by module."""
_UNIX_MODULES = ("fcntl", "grp", "pty", "pwd", "resource", "termios", "tty")
_CODE_PAGE = "cp1252"
KILLED = 2
"""The exit status of a process that sends itself SIGINT by os.kill on Windows, which ends it at once."""


class _View(ModuleType):
    """A module without the names that begin as in `lacking`, and with those of `changed`."""

    def __init__(self, real: ModuleType, lacking: tuple[str, ...], changed: dict[str, object]) -> None:
        vars(self).update(changed, _real=real, _lacking=lacking)

    def __getattr__(self, name: str) -> object:
        if name.startswith(self._lacking):
            raise AttributeError(f"module {self._real.__name__!r} has no attribute {name!r}")
        return getattr(self._real, name)


class _WindowsSelector(selectors.SelectSelector):
    def select(self, timeout=None):
        if not self.get_map():
            raise OSError(errno.EINVAL, "[WinError 10022] An invalid argument was supplied")
        return super().select(timeout)


class _WindowsPipe(io.FileIO):
    def write(self, data):
        try:
            return super().write(data)
        except BrokenPipeError:
            raise OSError(errno.EINVAL, "Invalid argument") from None


def _windows_names() -> dict[str, dict[str, object]]:
    sockets = {number for number in errno.errorcode if errno.ENOTSOCK <= number <= errno.EINPROGRESS}
    names = {number: "WSA" * (number in sockets) + name for number, name in errno.errorcode.items()}
    return {
        "errno": {"errorcode": names},
        "os": {
            "name": "nt",
            "pathsep": ";",
            "linesep": "\r\n",
            "kill": lambda _pid, _number: os._exit(KILLED),
            "strerror": lambda number: "Unknown error" if number in sockets else os.strerror(number),
        },
        "selectors": {"DefaultSelector": _WindowsSelector},
        "signal": {"SIGBREAK": signal.SIGQUIT},
    }


def _is_own(names: dict | None) -> bool:
    spec = (names or {}).get("__spec__")
    return spec is not None and spec.name.partition(".")[0] in _OWN


def _with_windows_text(function: Callable, *, writes: bool) -> Callable:
    """Give Path.read_text or Path.write_text the defaults of Windows."""

    def call(path, *arguments, **options):
        if _is_own(sys._getframe(1).f_globals) and len(arguments) == writes:
            options = {"encoding": _CODE_PAGE} | ({"newline": "\r\n"} if writes else {}) | options
        return function(path, *arguments, **options)

    return call


def _not_implemented(*_arguments) -> None:
    raise NotImplementedError


def _behave_as_windows() -> None:
    # The proactor loop lacks these methods. The selector loop itself uses only their private forms.
    for method in ("add_reader", "add_writer", "add_signal_handler"):
        setattr(asyncio.SelectorEventLoop, method, _not_implemented)
    Path.read_text = _with_windows_text(Path.read_text, writes=False)
    Path.write_text = _with_windows_text(Path.write_text, writes=True)
    os.environ.pop("PYTHONIOENCODING", None)
    if not sys.stdout.isatty():
        pipe = io.BufferedWriter(_WindowsPipe(sys.stdout.fileno(), "w", closefd=False))
        sys.stdout = io.TextIOWrapper(pipe, _CODE_PAGE, newline="\r\n")


def imitate(system: str) -> None:
    """Change this process for good. Call it before any module of the project is imported."""
    assert system in SYSTEMS
    assert not _OWN & set(sys.modules)
    windows = system == "win32"
    real_import = builtins.__import__
    changed = {"sys": {"platform": system}} | (_windows_names() if windows else {})
    unix = _ONLY_UNIX if windows else {}
    views = {
        name: _View(real_import(name), _ONLY_LINUX.get(name, ()) + unix.get(name, ()), changed.get(name, {}))
        for name in {*_ONLY_LINUX, *unix, *changed}
    }

    def imitated_import(name, names=None, *arguments, **options):
        if _is_own(names):
            if windows and name in _UNIX_MODULES:
                raise ModuleNotFoundError(f"No module named {name!r}", name=name)
            if name in views:
                return views[name]
        return real_import(name, names, *arguments, **options)

    builtins.__import__ = imitated_import
    if windows:
        _behave_as_windows()


if __name__ == "__main__":
    imitate(sys.argv[1])
    del sys.argv[1]
    runpy.run_module("vipring", run_name="__main__")
