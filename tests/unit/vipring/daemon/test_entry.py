"""How the resident processes start, refuse to start, and end: as processes."""

import ast
import os
import socket
import subprocess
import sys
from importlib.util import find_spec
from ipaddress import ip_network
from pathlib import Path

import anyio
import pytest

from vipring.daemon import entry as resident
from vipring.daemon.entry import leaves

CLEAN = {name: value for name, value in os.environ.items() if not name.startswith(("METALLB_", "KUBE"))}
# This path to the checkout works below a private home directory, also where tests/privatehome.py may not mount.
CLEAN |= {"PYTHONSAFEPATH": "1", "PYTHONPATH": "/proc/self/cwd"}


def vipring(
    *args: str, env: dict[str, str] | None = None, prefix: tuple[str, ...] = ()
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*prefix, sys.executable, "-m", "vipring", *args],
        env={**CLEAN, **(env or {})},
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )


RING = {
    "METALLB_NODE_NAME": "n1",
    "METALLB_ML_BIND_ADDR": "127.0.0.1",
    "METALLB_ML_LABELS": "app=metallb",
    "METALLB_ML_NAMESPACE": "metallb-system",
}


@pytest.mark.parametrize(
    ("args", "env", "status", "words"),
    [
        (["speaker"], {}, 1, "vipring speaker: no node name: give --node-name or METALLB_NODE_NAME"),
        (
            ["speaker"],
            RING,
            1,
            "vipring speaker: no ring secret: create it with kubectl create secret generic",
        ),
        (["speaker", "--port=x"], RING, 2, "vipring speaker: --port: 'x' is not a port; allowed: 1 to 65535"),
        (["controller", "--colour=red"], {}, 2, "vipring controller: --colour: unknown flag"),
    ],
)
def test_a_wrong_start_is_one_line(args: list[str], env: dict[str, str], status: int, words: str) -> None:
    done = vipring(*args, env=env)
    assert done.returncode == status
    assert done.stdout == ""
    assert len(done.stderr.splitlines()) == 1
    assert done.stderr.startswith(words)


@pytest.mark.parametrize("program", ["speaker", "controller"])
def test_help_needs_nothing(program: str) -> None:
    done = vipring(program, "--help")
    assert done.returncode == 0
    assert "--config" in done.stdout
    assert "example" in done.stdout


def test_the_speakers_help_forks_nothing() -> None:
    script = "import os; from vipring.daemon import entry; del os.fork; entry.speaker(['--help'])"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    assert "--config" in done.stdout


def test_flags_are_checked_before_anything_heavy_is_imported() -> None:
    done = subprocess.run(
        [sys.executable, "-X", "importtime", "-m", "vipring", "speaker"],
        env=CLEAN,
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    imported = {line.rsplit("|", 1)[-1].strip().split(".")[0] for line in done.stderr.splitlines()}
    assert "vipring" in imported
    assert (
        sorted(imported & {"anyio", "asyncio", "msgspec", "structlog", "httpx2", "cryptography", "typer"})
        == []
    )


def test_only_the_libraries_import_lazily_without_saying_so() -> None:
    script = """
import gc, importlib, sys
from vipring.daemon import imports
imports.make_imports_cheap()
for name in ("controller.main", "reporter.main", "speaker.main", "vipring.daemon.server"):
    importlib.import_module(name)
imports.tune_garbage_collector()
assert gc.isenabled()
for name, module in list(sys.modules.items()):
    # In a global variable, a lazy name would be resolved when it is read.
    for key in [key for key, value in vars(module or gc).items() if type(value).__name__ == "lazy_import"]:
        print(name, key)
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    lazy = {tuple(line.split()) for line in done.stdout.splitlines()}
    assert {"httpx2", "prometheus_client", "starlette", "uvicorn"} <= {
        name.partition(".")[0] for name, _ in lazy
    }
    assert ("speaker.bgp.announcer", "PeerSessions") in lazy
    root = Path(resident.__file__).parents[2]
    for name, key in lazy:
        if (root / name.partition(".")[0] / "__init__.py").exists():
            tree = ast.parse(Path(find_spec(name).origin).read_text())
            declared = [one for node in tree.body if getattr(node, "is_lazy", 0) for one in node.names]
            assert key in [one.asname or one.name for one in declared], name


@pytest.mark.system
def test_without_the_capability_for_raw_sockets_it_says_so() -> None:
    done = vipring(
        "speaker",
        env=RING | {"METALLB_ML_SECRET_KEY": "abc"},
        prefix=("setpriv", "--bounding-set=-net_raw", "--inh-caps=-net_raw") if os.geteuid() == 0 else (),
    )
    assert done.returncode == 1, done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr
    assert "CAP_NET_RAW" in done.stderr


@pytest.mark.parametrize("program", ["speaker", "controller"])
def test_sigterm_ends_it_at_once_while_it_still_starts(program: str) -> None:
    # Without a handler the signal would end this process too, but not the first one of a container.
    script = f"""
import os, signal
from announcer.layer2.process import launch
from vipring.daemon import entry as resident
launch.require_raw_sockets = lambda: None
resident._run_speaker = resident._run = lambda *_: os.kill(os.getpid(), signal.SIGTERM) or 3
raise SystemExit(resident.{program}(["--node-name=n1"] if "{program}" == "speaker" else []))
"""
    done = subprocess.run(
        [sys.executable, "-c", script],
        env=CLEAN | RING | {"METALLB_ML_SECRET_KEY": "abc"},
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.system
def test_a_port_in_use_and_no_cluster_are_one_line(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = vipring("controller", "--host=127.0.0.1", f"--port={port}")
    assert done.returncode == 1
    assert f"--port {port}: cannot listen on 127.0.0.1: Address already in use" in done.stderr
    done = vipring("controller", "--host=127.0.0.1", f"--port={port}", f"--kubeconfig={tmp_path / 'absent'}")
    assert done.returncode == 1
    assert "Traceback" not in done.stdout + done.stderr
    assert str(tmp_path / "absent") in done.stdout


def test_leaves_of_nested_groups() -> None:
    first = ValueError("a")
    second = OSError("b")
    assert leaves(ExceptionGroup("x", [ExceptionGroup("y", [first]), second])) == [first, second]
    assert leaves(first) == [first]


def test_the_controllers_status_is_for_those_whom_the_flag_names(monkeypatch):
    shown = []

    async def live(pages, *_):
        shown.append(pages.login.status_from)

    monkeypatch.setattr("vipring.daemon.logs.configure", lambda **_: None)
    monkeypatch.setattr(
        resident, "_run", lambda _program, _host, _port, main, _process: anyio.run(main, live) or 0
    )
    monkeypatch.setattr(resident, "_end_on_sigterm", lambda: None)
    monkeypatch.setattr(resident, "make_imports_cheap", lambda: None)
    for argv in ([], ["--status-from=198.18.0.11"]):
        assert resident.controller(argv) == 0
    assert shown == [None, (ip_network("198.18.0.11"),)]
