"""Packages of any Debian release, from this machine's mirror.

apt gets a state directory of its own, and installs nothing.
"""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from tools.build_image import cache

KEYRING: Final = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
_RELEASES: Final = "bullseye|bookworm|trixie|forky|stable|testing"


class PackageError(Exception):
    """A package could not be fetched or unpacked."""


def run(*command: str | Path, cwd: Path | None = None) -> str:
    """Return a program's output. Raises PackageError."""
    if not shutil.which(command[0]):
        raise PackageError(f"{command[0]} is missing: this needs Debian or Ubuntu")
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    if done.returncode:
        raise PackageError(f"{' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


def _mirror(archive: str) -> str:
    """Where this machine's apt gets one of Debian's archives."""
    variable = f"VIPRING_{archive.upper().replace('-', '_')}_MIRROR"
    if given := os.environ.get(variable):
        return given
    sources = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI) $(RELEASE)")
    suffix = archive.removeprefix("debian")
    found = re.search(rf"^(\S+/{archive}(?:\.list)?)/? (?:{_RELEASES}){suffix}$", sources, re.MULTILINE)
    if not found:
        raise PackageError(f"apt has no source for the archive {archive}; set {variable} to a mirror's URL")
    return found[1]


def fetch_indexes(work: Path, suites: Mapping[str, str], architecture: str) -> tuple[str, Path]:
    """Fetch the index of each archive's suite into `work`. Returns the options with which apt reads them.

    Raises PackageError.
    """
    if not KEYRING.exists():
        raise PackageError("Debian's keys are missing: apt-get install debian-archive-keyring")
    (work / "lists/partial").mkdir(parents=True)
    (work / "status").touch()
    source = f"deb [arch={architecture} signed-by={KEYRING} target=Packages]"
    (work / "sources.list").write_text(
        "".join(f"{source} {_mirror(archive)} {suite} main\n" for archive, suite in suites.items())
    )
    # This file is read after the machine's own, whose proxy therefore applies. Its hooks must not run.
    (work / "apt.conf").write_text(f"""
        Dir::State "{work}"; Dir::State::lists "{work}/lists"; Dir::State::status "{work}/status";
        Dir::Cache "{work}"; Dir::Cache::pkgcache "pkgcache.bin";
        Dir::Etc::sourcelist "{work}/sources.list"; Dir::Etc::sourceparts "-";
        Dir::Etc::preferences "-"; Dir::Etc::preferencesparts "-";
        Acquire::Retries "3"; APT::Update::Error-Mode "any";
        #clear APT::Default-Release;
        #clear APT::Update::Pre-Invoke;
        #clear APT::Update::Post-Invoke;
        #clear APT::Update::Post-Invoke-Success;
    """)
    options = "-c", work / "apt.conf"
    run("apt-get", *options, "update")
    return options


def programs(name: str, suite: str, packages: Sequence[str], write_starters: Callable[[Path], None]) -> Path:
    """Unpack packages and their libraries into the cache, once. Returns the directory of their programs.

    `write_starters` gets the unpacked root, and calls `write_starter` for each program. Delete the directory's parent
    to get Debian's latest update. Raises PackageError.
    """
    kept = cache() / f"{name}-{suite}"
    if not kept.exists():
        kept.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=kept.parent) as work:
            root = _unpack(Path(work), suite, packages)
            (root / "programs").mkdir()
            write_starters(root)
            try:
                root.rename(kept)
            except OSError:
                # Another process may have been faster.
                if not kept.exists():
                    raise
    return kept / "programs"


def _unpack(work: Path, suite: str, packages: Sequence[str]) -> Path:
    options = fetch_indexes(work, {"debian": suite}, run("dpkg", "--print-architecture").strip())
    plan = run("apt-get", *options, "--simulate", "--no-install-recommends", "install", *packages)
    needed = (line.split()[1] for line in plan.splitlines() if line.startswith("Inst "))
    run("apt-get", *options, "download", *packages, *(name for name in needed if "lib" in name), cwd=work)
    for package in work.glob("*.deb"):
        run("dpkg-deb", "--extract", package, work / "root")
    return work / "root"


def write_starter(root: Path, program: Path, library: str, prefix: str = "") -> None:
    """Write a script that starts a program with its own release's loader, because the machine's C library may not suit.

    `program` is relative to `root`, and `library` is the name of the program's main library. The shell words `prefix`
    precede the command, and can use $root.
    """
    loader = find(root, "lib/*/ld-linux*")
    libraries = f"$root/{loader.parent}:$root/{find(root, f'**/{library}.so*').parent}"
    starter = root / "programs" / program.name
    starter.write_text(
        "#!/bin/sh\nroot=${0%/*}/..\n"
        f'exec {prefix}"$root/{loader}" --library-path "{libraries}" "$root/{program}" "$@"\n'
    )
    starter.chmod(0o755)


def find(root: Path, *patterns: str) -> Path:
    """The first match below /usr or else /, relative to `root`. Raises PackageError."""
    for pattern in (*(f"usr/{path}" for path in patterns), *patterns):
        if found := sorted(root.glob(pattern)):
            return found[0].relative_to(root)
    raise PackageError(f"Debian's packages have no {' or '.join(patterns)}")
