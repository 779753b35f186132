"""Writes the image's root file system: Python, the virtual environment, libnftables and the libraries that these need.

The Dockerfile runs it with a Python that has the base's version and paths. It needs only the standard library,
and runs no program of the target's platform. docs/internals/releasing.md#the-image has the reasons.

* Libraries are found in ELF headers, because `ldd` cannot run for another architecture. A library that code loads by
  name needs an entry in `_LOADED_BY_NAME`.
* dpkg's database lists exactly the packages of which files remain, so that scanners can name them.
* Python's distributions keep all their modules, because an update may import any of them. Only the standard library
  loses unused parts.
"""

import argparse
import hashlib
import os
import posixpath
import re
import shutil
import struct
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Collection, Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Final

from tools.image_bytecode import compiled

_ROOTS: Final = "/etc/ssl/certs/ca-certificates.crt"
_REQUIRED: Final = (
    "/venv/bin/python",
    "/venv/bin/vipring",
    # Scanners learn Debian's release from these.
    "/etc/os-release",
    "/etc/debian_version",
    # libnftables looks up the names of protocols and ports.
    "/etc/protocols",
    "/etc/services",
    # OpenSSL's default paths are links into /etc/ssl.
    "/usr/lib/ssl/cert.pem",
    "/usr/lib/ssl/openssl.cnf",
)
_WANTED: Final = re.compile(
    r"/venv/(lib/|pyvenv\.cfg$|bin/(python|kubectl))"
    r"|/etc/(host\.conf|ld\.so\.cache)$"
    r"|/usr/share/(common-licenses/|zoneinfo/[A-Z])"
)
_FOR_BUILDS: Final = re.compile(r"/__pycache__/|\.(pyi|pyx|pxd|c|h|a)$")
_UNUSED: Final = re.compile(
    r"(site-packages|ensurepip|venv|config-[^/]*|test|pydoc_data|idlelib|tkinter|turtledemo"
    r"|curses|dbm|profiling|sqlite3)/"
    r"|(sitecustomize|turtle|cProfile|bz2|lzma|_pydecimal)\.py"
    r"|lib-dynload/_?(bz2|ctypes_test|curses|dbm|gdbm|lzma|readline|remote_debugging|sqlite3|test|tkinter|uuid|xx|zstd)"
)
"""The parts of the standard library that install packages, are large, or need a further library."""

_LOADED_BY_NAME: Final = ("libnftables.so.1", "libgcc_s.so.1")
"""The relay loads the first. glibc loads the second when a thread exits."""

_CRASHING_LIBNFTABLES: Final = (1, 1, 2)
"""From this version on, the library writes sets that crash older `nft` programs (docs/internals/relay.md#nftables)."""

_LIBRARY_PATH: Final = re.compile(r"(/usr(/local)?)?/lib(/[^/]+-linux-gnu)?/[^/]+|/venv/.*\.libs/[^/]+")
_WRITTEN: Final = {
    "etc/passwd": "root:x:0:0::/root:/nonexistent\nnobody:x:65534:65534::/nonexistent:/nonexistent\n",
    "etc/group": "root:x:0:\nnogroup:x:65534:\n",
    "etc/nsswitch.conf": "hosts: files dns\n"
    + "".join(f"{database}: files\n" for database in ("passwd", "group", "protocols", "services")),
}
_EMPTY: Final = {"root": 0o700, "tmp": 0o1777, "var/tmp": 0o1777} | dict.fromkeys(
    ("dev", "proc", "run", "sys"), 0o755
)
_OUTSIDE_DEBIAN: Final = ("/venv/", "/usr/local/", "/etc/ld.so.cache")
_MOST_LINKS: Final = 40
_PT_LOAD = 1
_PT_DYNAMIC = 2
_PT_INTERP = 3
_DT_NEEDED = 1
_DT_STRTAB = 5


class RootError(Exception):
    """The base lacks something that the image needs, or has an unsuitable version of it."""


class Sources:
    """The files and links that the image can take, by their absolute paths there. No such path leads through a link."""

    def __init__(self, base: Path) -> None:
        self.files = dict(_walk(base))
        self._links = {name: os.readlink(path) for name, path in self.files.items() if path.is_symlink()}
        self.records: dict[str, str] = {}
        """Each Debian package's paragraph in dpkg's status file."""
        # The package's script generates this file, so dpkg does not list it.
        self.owners = {_ROOTS: "ca-certificates"}
        for record in (base / "var/lib/dpkg/status").read_text(encoding="utf-8").strip().split("\n\n"):
            self._add_record(record)
        for listing in sorted((base / "var/lib/dpkg/info").glob("*.list")):
            for name in listing.read_text(encoding="utf-8").splitlines():
                self.owners[self._place(name)] = listing.stem.partition(":")[0]

    def add_tree(self, tree: Path, at: str = "", record: str = "") -> None:
        """Lay a directory over the base at the path `at`. With dpkg's `record`, it is the content of that package."""
        package = ""
        if record:
            package = self._add_record(record)
        for name, path in _walk(tree):
            place = self._place(at + name)
            self.files[place] = path
            self._links.pop(place, None)
            if path.is_symlink():
                self._links[place] = os.readlink(path)
            if package:
                self.owners[place] = package

    def way_to(self, name: str) -> list[str]:
        """The links that the kernel follows to open a file, and then that file. Raises RootError."""
        way = self._follow(name)
        if way[-1] not in self.files:
            raise RootError(f"the base lacks {name}")
        return way

    def _add_record(self, record: str) -> str:
        package: str = re.findall(r"^Package: (\S+)", record, re.MULTILINE)[0]
        # Conffiles would name files that the image lacks.
        self.records[package] = re.sub(r"\nConffiles:(\n .*)*", "", record.strip())
        return package

    def _place(self, name: str) -> str:
        """Where a package's file lies. A base may have /lib as a link to /usr/lib, which dpkg's lists do not show."""
        folder, file = posixpath.split(name)
        return posixpath.join(self._follow(folder)[-1], file)

    def _follow(self, name: str) -> list[str]:
        links: list[str] = []
        reached = "/"
        left = name.split("/")
        while left:
            step = posixpath.normpath(posixpath.join(reached, left.pop(0)))
            if (target := self._links.get(step)) is None:
                reached = step
                continue
            links.append(step)
            if len(links) > _MOST_LINKS:
                raise RootError(f"the links of {name} form a loop")
            reached = "/" if target.startswith("/") else reached
            left = target.split("/") + left
        return [*links, reached]


def _walk(tree: Path) -> Iterator[tuple[str, Path]]:
    for folder, folders, names in os.walk(tree):
        for path in (Path(folder, name) for name in names + folders):
            if path.is_symlink() or path.is_file():
                yield f"/{path.relative_to(tree)}", path


def needed_by(file: Path) -> list[str]:
    """The loader's path and the libraries' names that a 64-bit little-endian ELF file asks for (elf(5))."""
    data = file.read_bytes()
    if not data.startswith(b"\x7fELF\x02\x01"):
        return []
    table, size, count = struct.unpack_from("<Q14xHH", data, 32)
    segments = [struct.unpack_from("<I4xQQ8xQ", data, table + size * index) for index in range(count)]
    starts = [offset for kind, offset, _, _ in segments if kind == _PT_INTERP]
    for dynamic in (
        data[offset : offset + length] for kind, offset, _, length in segments if kind == _PT_DYNAMIC
    ):
        entries = list(struct.iter_unpack("<qQ", dynamic))
        strings = dict(entries)[_DT_STRTAB]
        for kind, offset, address, length in segments:
            if kind == _PT_LOAD and address <= strings < address + length:
                starts += [strings - address + offset + value for tag, value in entries if tag == _DT_NEEDED]
    return [data[start : data.index(0, start)].decode() for start in starts]


def select(sources: Sources, stdlib: str) -> set[str]:
    """The files and links of the image. `stdlib` is the standard library's directory. Raises RootError."""
    libraries = {
        posixpath.basename(name): name for name in sorted(sources.files) if _LIBRARY_PATH.fullmatch(name)
    }
    queue = [*_REQUIRED, *_LOADED_BY_NAME, f"{stdlib}/os.py"]
    for name in sources.files:
        standard = name.startswith(f"{stdlib}/") and not _UNUSED.match(name, len(stdlib) + 1)
        if (standard or _WANTED.match(name)) and not _FOR_BUILDS.search(name):
            queue.append(name)
    chosen: set[str] = set()
    while queue:
        name = queue.pop()
        way = sources.way_to(libraries.get(name, name))
        if way[-1] not in chosen:
            queue += needed_by(sources.files[way[-1]])
        chosen.update(way)
    return chosen


def check_libnftables(sources: Sources, chosen: Iterable[str]) -> None:
    """Raise RootError if the image would get a libnftables that crashes older `nft` programs, or of unknown version."""
    way_out = "use Debian 12's package libnftables1 (docs/internals/releasing.md#a-newer-base)"
    for name in sorted(chosen):
        if not posixpath.basename(name).startswith("libnftables.so"):
            continue
        # The file's name has only the version of the library's interface, so dpkg's record must tell.
        record = sources.records.get(sources.owners.get(name, ""), "")
        found = re.search(r"^Version: (?:\d+:)?(\d+(?:\.\d+)*)", record, re.MULTILINE)
        if found is None:
            raise RootError(f"dpkg does not know the version of {name}; {way_out}")
        version = found[1]
        numbers = tuple(map(int, version.split(".")))
        # A fourth number marks a release of a stable branch. That of 1.0.6 has the change as a backport.
        if numbers >= _CRASHING_LIBNFTABLES or len(numbers) > len(_CRASHING_LIBNFTABLES):
            raise RootError(
                f"libnftables {version} would crash the older nft of kube-proxy, Calico or a node; {way_out}"
            )


def _is_module(name: str) -> bool:
    return name.endswith(".py")


def _shipped(name: str) -> str:
    """A file's path below the image's root. Python imports a .pyc file that lies in the place of its source."""
    return name[1:] + ("c" if _is_module(name) else "")


def _copy(name: str, source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if _is_module(name):
        target.write_bytes(compiled(name, source.read_bytes()))
        target.chmod(0o644)
    else:
        shutil.copy(source, target, follow_symlinks=False)


def _packages(sources: Sources, chosen: Iterable[str]) -> dict[str, list[str]]:
    """What the image has of each Debian package. Raises RootError for a file that scanners could not attribute."""
    found: dict[str, list[str]] = {}
    for name in chosen:
        # A link such as /lib is listed by every package that has a file below it.
        if name.startswith(_OUTSIDE_DEBIAN) or posixpath.dirname(name) == "/":
            continue
        if name not in sources.owners:
            raise RootError(f"no list in the base's /var/lib/dpkg/info has {name}")
        found.setdefault(sources.owners[name], []).append(_shipped(name))
    return dict(sorted(found.items()))


def _describe(sources: Sources, chosen: Iterable[str], root: Path) -> None:
    """Write dpkg's database and the copyright files for the packages of which the image has files."""
    packages = _packages(sources, chosen)
    info = root / "var/lib/dpkg/info"
    info.mkdir(parents=True)
    status = "".join(f"{sources.records[package]}\n\n" for package in packages)
    info.with_name("status").write_text(status, encoding="utf-8")
    for package, names in packages.items():
        # This is a copy, because the base may have a link into a package that the image lacks.
        licence = f"usr/share/doc/{package}/copyright"
        _copy(licence, sources.files[sources.way_to(licence)[-1]], root / licence)
        names.append(licence)
        (info / f"{package}.list").write_text("".join(f"/{name}\n" for name in names), encoding="utf-8")
        sums = (
            f"{hashlib.md5((root / name).read_bytes(), usedforsecurity=False).hexdigest()}  {name}\n"
            for name in names
            if not (root / name).is_symlink()
        )
        (info / f"{package}.md5sums").write_text("".join(sums), encoding="utf-8")


def write(sources: Sources, chosen: Collection[str], root: Path) -> None:
    """Make the directory `root`, with each module as bytecode. Raises RootError."""
    names = sorted(chosen)
    files = [sources.files[sources.way_to(name)[-1] if _is_module(name) else name] for name in names]
    with ProcessPoolExecutor() as workers:
        list(workers.map(_copy, names, files, [root / _shipped(name) for name in names], chunksize=50))
    _describe(sources, names, root)
    for name, text in _WRITTEN.items():
        (root / name).write_text(text, encoding="utf-8")
    for name, mode in _EMPTY.items():
        (root / name).mkdir(exist_ok=True)
        (root / name).chmod(mode)
    (root / "var/run").symlink_to("/run")


def main() -> None:
    """Write the root, or exit with a line that says what is wrong with the base."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base", type=Path, required=True, help="the base image's root")
    parser.add_argument("--debs", type=Path, required=True, help="the packages that the base lacks, if any")
    parser.add_argument("--venv", type=Path, required=True, help="the virtual environment")
    parser.add_argument("root", type=Path, help="the directory to make")
    given = parser.parse_args()
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as work:
        try:
            sources = Sources(given.base)
            for package in sorted(given.debs.glob("*.deb")):
                tree = Path(work, package.name)
                subprocess.run(["dpkg-deb", "--extract", package, tree], check=True)
                fields = subprocess.check_output(["dpkg-deb", "--field", package], encoding="utf-8")
                sources.add_tree(tree, record=f"{fields}Status: install ok installed")
            sources.add_tree(given.venv, at="/venv")
            chosen = select(sources, sysconfig.get_path("stdlib"))
            check_libnftables(sources, chosen)
            write(sources, chosen, given.root)
        except RootError as error:
            sys.exit(f"image: {error}")


if __name__ == "__main__":
    main()
