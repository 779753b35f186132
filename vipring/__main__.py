"""Entry point of `vipring` and `kubectl vipring`.

Speaker, controller and reporter are dispatched without importing typer and rich, which they never need.
"""

import atexit
import errno
import gc
import os
import shlex
import sys

lazy from vipring.cli import app
lazy from vipring.daemon import entry
lazy from vipring.terminal import escape_output


def main() -> None:
    """Run the command line."""
    argv = sys.argv[1:]
    if sys.platform == "linux" and argv[:1] in (["speaker"], ["controller"], ["reporter"]):
        sys.exit(getattr(entry, argv[0])(argv[1:]))
    _collect_garbage_rarely()
    try:
        try:
            app(prog_name="vipring")
        finally:
            sys.stdout.flush()
    except OSError as error:
        closed = error.errno == errno.EPIPE
        if sys.platform == "win32" and not sys.stdout.isatty():
            # Windows reports a write to a closed pipe as an invalid argument.
            closed |= error.errno == errno.EINVAL and error.filename is None
        if not closed and error.errno != errno.ENOSPC:
            raise
        # Redirect stdout to /dev/null, because flushing its buffer at exit would fail again.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(1 if closed else f"vipring: cannot write: {error.strerror}")


def complete() -> None:
    """Print shell completions, as the program `kubectl_complete-vipring`.

    kubectl passes the arguments after `kubectl vipring`. The last one is the word to complete.
    """
    words = ["vipring", *(sys.argv[1:] or [""])]
    os.environ.update(
        _VIPRING_COMPLETE="complete_bash", COMP_WORDS=shlex.join(words), COMP_CWORD=str(len(words) - 1)
    )
    _collect_garbage_rarely()
    escape_output()
    try:
        app(prog_name="vipring")
    finally:
        # End with ":0", the default directive of kubectl's completion protocol: offer file names if nothing matches.
        sys.stdout.write(":0\n")


def _collect_garbage_rarely() -> None:
    """Let the garbage collector wait for 10,000 new objects, where its default is 2,000, and skip its run at the exit.

    A command keeps nearly all that it imports and reads, so scanning that again and again finds nothing.
    """
    gc.set_threshold(10_000)
    atexit.register(gc.freeze)


if __name__ == "__main__":
    main()
