"""What `make demo` and `make test` do on machines that allow less than ours, and what the set-up leaves behind."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.namespaces import ROOT as IS_ROOT
from tests.namespaces import as_root, in_user_namespace

pytestmark = pytest.mark.system

ROOT = Path(__file__).parents[2]
REFUSED = (
    *in_user_namespace(),
    *("sh", "-c", 'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"', "-"),
    *("setpriv", "--bounding-set=-all", "--inh-caps=-all"),
)
"""A command's prefix: it runs as a root who may make no namespace, as in a default container."""
WITHOUT_INSTALLING = (
    "--old-file=.venv/.stamp",
    "--old-file=.venv/.stamp-run",
    f"BIN={Path(sys.executable).parent}",
)


def run(*command, cwd=ROOT, **variables):
    environment = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=False)


def write_program(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/bash\n{text}\n")
    path.chmod(0o755)


@pytest.mark.parametrize(("prefix", "access"), [(in_user_namespace(), "rootless"), (REFUSED, "refused")])
def test_the_probe_finds_what_the_machine_allows(prefix, access):
    assert run(*prefix, "bash", "tools/lab-access.sh").stdout == f"{access}\n"


def test_the_probe_knows_another_system(tmp_path):
    write_program(tmp_path / "uname", "echo Darwin")
    assert run("bash", "tools/lab-access.sh", PATH=f"{tmp_path}:{os.environ['PATH']}").stdout == "other\n"


def test_another_system_runs_the_portable_tests_and_is_sent_to_docker_for_the_image(tmp_path):
    write_program(tmp_path / "uname", "echo Darwin")
    write_program(tmp_path / "python", "true")
    path = f"{tmp_path}:{os.environ['PATH']}"
    *_, tests, last = run(
        "make", *WITHOUT_INSTALLING, f"BIN={tmp_path}", "test", PATH=path
    ).stdout.splitlines()
    assert tests.endswith("-m not system tests/unit/gossip tests/unit/election")
    assert "All others were left out, because they need Linux" in last
    assert "install.md#with-docker" in run("make", "push", PATH=path).stderr


def test_without_a_lab_the_demo_is_a_simulation_and_says_so():
    done = run(*REFUSED, "make", *WITHOUT_INSTALLING, "demo")
    assert done.returncode == 0, done.stderr
    *_, why, _, timeline, page = done.stdout.splitlines()
    assert why.startswith("This was a simulation")
    assert "docker run --privileged" in why
    assert "sudo" not in why, "this user is root already"
    assert timeline.endswith("/bin/vipring timeline --from example")
    assert page.endswith("/bin/vipring ui --from example --open")
    assert done.stdout.count("knows that n1 is dead") == 4


@pytest.mark.parametrize(
    ("access", "sets"), [("root", {"", "venv"}), ("refused", {"venv"}), ("other", {"venv"})]
)
def test_the_demo_installs_only_what_it_needs(access, sets):
    commands = run("make", "--dry-run", "--always-make", "demo", f"LAB={access}").stdout
    assert set(re.findall(r"setup-tools.sh *(.*)", commands)) == sets
    assert "requirements/image.txt" in commands
    assert "requirements/dev.txt" not in commands


@pytest.mark.parametrize(
    "arguments",
    [("demo", "JSON=facts.json"), ("demo", "IMAGE=image.tar"), ("lab",), ("test", "VIPRING_REQUIRE_LAB=1")],
    ids=" ".join,
)
def test_whoever_needs_a_lab_is_refused_before_any_installation(arguments, tmp_path):
    done = run(*REFUSED, "make", f"VENV={tmp_path}/venv", *arguments)
    assert (done.returncode, done.stdout) == (2, "")
    assert "because network namespaces are refused here" in done.stderr
    assert not (tmp_path / "venv").exists()


@pytest.mark.parametrize(
    ("access", "stages", "marker", "reason"),
    [
        ("refused", ["check"], "system", "network namespaces are refused"),
        ("rootless", ["check", "system", "alone"], "root", "the relay's rules"),
    ],
)
def test_make_test_ends_with_what_it_left_out(access, stages, marker, reason, tmp_path):
    # This pytest finds two tests in each stage.
    write_program(
        tmp_path / "python", '[[ "$*" != *--collect-only* ]] || printf "a::one\\na::two\\n2 collected\\n"'
    )
    options = (*WITHOUT_INSTALLING, "--old-file=main-tools", f"BIN={tmp_path}", f"LAB={access}")
    done = run("make", *options, "test")
    assert done.returncode == 0, done.stderr
    assert re.findall(rf"^env .* --stage=(\w+) .* -m not {marker}$", done.stdout, re.MULTILINE) == stages
    assert re.search(f"4 were left out, because .*{reason}", done.stdout.splitlines()[-1])
    assert run("make", *options, "test", VIPRING_REQUIRE_LAB="1").returncode == 2


@pytest.mark.root
def test_the_owner_gets_what_root_has_generated(tmp_path):
    assert IS_ROOT, "this test needs root"
    for name in ("Makefile", ".gitignore", "tools/root-shell.sh"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    os.chown(tmp_path, 4711, 4711)
    recipe = (
        "mkdir -p .venv/bin tools/__pycache__ && ln -s ../../key .venv/bin/link && touch key facts && false"
    )
    assert run("make", f"--eval=fails: ; {recipe}", "fails", "JSON=facts", cwd=tmp_path).returncode == 2
    owners = [
        (tmp_path / name).lstat().st_uid for name in (".venv/bin/link", "tools/__pycache__", "facts", "key")
    ]
    assert owners == [4711, 4711, 4711, 0]


# What Debian's packages run to enable and start a service. DPKG_ROOT makes the helpers work on another directory.
APT = """
[ "$1" = install ] || exit 0
for word; do [[ $word != DPkg::Path=* ]] || PATH=${word#*=}; done
set -e
deb-systemd-helper enable web.service
update-rc.d web defaults
type -p invoke-rc.d deb-systemd-invoke | xargs cat >"$DPKG_ROOT/starters"
deb-systemd-helper --quiet was-enabled web.service || touch "$DPKG_ROOT/stays-off"
"""


def test_an_installed_service_is_neither_started_nor_enabled(tmp_path):
    write_program(tmp_path / "bin/apt-get", APT)
    write_program(tmp_path / "bin/python", 'test -e "$DPKG_ROOT/stays-off"')
    header = (
        "BEGIN INIT INFO",
        "Provides: web",
        "Default-Start: 2 3 4 5",
        "Default-Stop: 0 1 6",
        "END INIT INFO",
    )
    write_program(
        tmp_path / "etc/init.d/web",
        "\n".join(f"{'###' if 'INIT' in line else '#'} {line}" for line in header),
    )
    (tmp_path / "lib/systemd/system").mkdir(parents=True)
    (tmp_path / "lib/systemd/system/web.service").write_text("[Install]\nWantedBy=multi-user.target\n")
    done = run(
        *as_root("--mount"),
        *("sh", "-ec", "mount -t tmpfs tmpfs /var/lib; bash tools/setup-tools.sh venv; ls /var/lib"),
        PATH=f"{tmp_path}/bin:{os.environ['PATH']}",
        PYTHON=f"{tmp_path}/bin/python",
        DPKG_ROOT=str(tmp_path),
        DPKG_MAINTSCRIPT_PACKAGE="web",
    )
    assert (done.returncode, done.stdout) == (0, "installing: python3-venv\n"), done.stderr
    assert {path.name for path in (tmp_path / "etc").rglob("*") if path.is_symlink()} == {"K01web"}
    assert (tmp_path / "starters").read_text() == "#!/bin/sh\n" * 2


def test_without_apt_the_set_up_names_the_missing_programs(tmp_path):
    for name in ("sed", "xargs", "echo"):
        (tmp_path / name).symlink_to(shutil.which(name))
    done = run(
        shutil.which("bash"), "tools/setup-tools.sh", "docs", PATH=str(tmp_path), PYTHON=sys.executable
    )
    assert done.returncode == 1
    assert done.stderr.startswith("missing: npm; install them with your package manager")
