"""Builds the Dockerfile with buildah, which needs no daemon, into an archive for `docker load` and `ctr images import`.

`make image` runs it. It needs only the standard library, so that it works before `make setup`.
An image for another architecture needs no emulation.
"""

import argparse
import ast
import configparser
import hashlib
import importlib.util
import io
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from platform import machine
from typing import Final, NoReturn

ROOT: Final = Path(__file__).resolve().parents[1]
BASE: Final = "docker.io/library/python:3.15-slim-bookworm"
"""What the Dockerfile begins from."""

DEBIAN: Final = "forky"
"""The first release of Debian that has the Python of BASE."""
_DEBIAN_OF_LIBNFTABLES: Final = "bookworm"
"""Later releases have a libnftables that tools/image_root.py refuses."""

ARCHIVE: Final = "vipring-image.tar"

PLATFORMS: Final = ("linux/amd64", "linux/arm64")
HOST: Final = "linux/" + {"x86_64": "amd64", "aarch64": "arm64"}.get(machine(), machine())
"""This machine's platform."""

_INPUTS: Final = "vipring.inputs"
"""A label of the image: the digest of all that it was built from."""
_SOURCE: Final = "vipring.base"
"""A label of the image: where its base came from, which is registry or debian."""

_PIP: Final = "/run/vipring-pip"
_PIP_OPTIONS: Final = (
    "index-url", "extra-index-url", "no-index", "find-links", "trusted-host", "proxy", "cert", "client-cert",
    "timeout", "default-timeout", "retries",
)  # many short words  # fmt: skip
"""The settings of pip that say how packages are reached. Others, such as `user`, are for the user's own machine."""

_APT_OPTIONS: Final = ("Acquire::http::Proxy", "Acquire::https::Proxy", "Acquire::Check-Valid-Until")
"""The same for apt. A machine whose mirror is a snapshot has set the last one."""

_CA_VARIABLES: Final = ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "SSL_CERT_FILE")
_CA_FILES: Final = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
)


class BuildError(Exception):
    """The image cannot be built; the text says why, and the way out."""


def say(text: str) -> None:
    """Show progress."""
    print(f"image: {text}", flush=True)


# -- names ------------------------------------------------------------------------------------------------


def archive_of(platform: str) -> Path:
    """The file that a platform's image goes to."""
    return ROOT / (ARCHIVE if platform == HOST else f"vipring-image-{_architecture(platform)}.tar")


def _architecture(platform: str) -> str:
    return platform.partition("/")[2]


def default_image() -> str:
    """The image of manifests/vipring.yaml. Raises BuildError."""
    return image_name((ROOT / "manifests/vipring.yaml").read_text(encoding="utf-8"))


def image_name(manifest: str) -> str:
    """The image that a manifest runs. Raises BuildError where it names none, or several."""
    found = sorted(set(re.findall(r"^[\s-]*image:\s*[\"']?([^\s\"'#]+)", manifest, re.MULTILINE)))
    if len(found) != 1:
        raise BuildError(f"manifests/vipring.yaml must name one image, not {', '.join(found) or 'none'}")
    return str(found[0])


def full_name(name: str) -> str:
    """The name with its registry and tag, as containerd keeps it: a/b is docker.io/a/b:latest."""
    first, _, rest = name.partition("/")
    if not rest:
        name = f"docker.io/library/{name}"
    elif not ("." in first or ":" in first or first == "localhost"):
        name = f"docker.io/{name}"
    return name if ":" in name.rpartition("/")[2] else f"{name}:latest"


# -- the user's way to the packages -----------------------------------------------------------------------


def pip_settings(listed: str) -> dict[str, str]:
    """What `pip config list` says of the way to the packages. A variable of the environment wins, as with pip."""
    found: dict[str, str] = {}
    for line in sorted(listed.splitlines(), key=lambda line: line.startswith(":env:")):
        key, _, value = line.partition("=")
        section, _, option = key.rpartition(".")
        if section in ("global", "install", ":env:") and option in _PIP_OPTIONS:
            found[option] = str(ast.literal_eval(value))
    return found


def ca_bundle(settings: Mapping[str, str], environment: Mapping[str, str]) -> Path | None:
    """The file of certificate authorities that programs of this machine trust; None where there is none."""
    places = [settings.get("cert"), *(environment.get(name) for name in _CA_VARIABLES)]
    places += [ssl.get_default_verify_paths().cafile, *_CA_FILES]
    return next((Path(place) for place in places if place and Path(place).is_file()), None)


def ask_pip(work: Path) -> str:
    """What `pip config list` says. Where this Python has no pip, as Debian's, an environment below `work` has."""
    python = sys.executable
    if importlib.util.find_spec("pip") is None:
        run([python, "-m", "venv", str(work / "venv")], "python3 -m venv")
        python = str(work / "venv/bin/python")
    return run([python, "-m", "pip", "config", "list"], "pip config list")


def prepare_pip_volumes(
    directory: Path, settings: dict[str, str], environment: Mapping[str, str]
) -> list[str]:
    """Mounts for the steps of the build that give pip the user's settings: files in `directory`, which is made.

    The build's last stage has no such step, so that nothing of them is in the image.
    """
    settings = dict(settings)
    directory.mkdir()
    volumes = [f"{directory}:{_PIP}:ro"]
    authorities = ca_bundle(settings, environment)
    for option, source in (("cert", authorities), ("client-cert", Path(settings.get("client-cert", "")))):
        settings.pop(option, None)
        if source is not None and source.is_file():
            shutil.copyfile(source, directory / option)
            settings[option] = f"{_PIP}/{option}"
    volumes += [
        f"{place}:{place}:ro" for place in settings.get("find-links", "").split() if Path(place).is_dir()
    ]
    netrc = Path.home() / ".netrc"
    if netrc.is_file():
        volumes.append(f"{netrc}:/root/.netrc:ro")
    parser = configparser.RawConfigParser()
    parser["global"] = settings
    with (directory / "pip.conf").open("w", encoding="utf-8") as file:
        parser.write(file)
    return [*volumes, f"{directory / 'pip.conf'}:/etc/pip.conf:ro"]


# -- programs ---------------------------------------------------------------------------------------------


def run(command: Sequence[str], what: str, *, show: bool = False, with_errors: bool = False) -> str:
    """Run a program; what it printed, `with_errors` also to stderr. Raises BuildError.

    With `show` its output goes to the terminal as it comes.
    """
    errors = subprocess.STDOUT if with_errors else subprocess.PIPE
    done = subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        stdout=None if show else subprocess.PIPE,
        stderr=None if show else errors,
        encoding="utf-8",
        errors="replace",
        check=False,
    )
    if done.returncode != 0:
        reason = "see above" if show else " ".join((done.stderr or done.stdout).split())[-800:]
        raise BuildError(f"{what} failed: {reason}")
    return done.stdout or ""


class Buildah:
    """buildah with a store of its own below `work`, so that it neither needs nor changes the machine's."""

    def __init__(self, work: Path) -> None:
        self._program = ["buildah", "--root", str(work / "store"), "--runroot", str(work / "run")]

    def __call__(self, *arguments: str, show: bool = False) -> str:
        """Run one of its commands; what it printed. Raises BuildError."""
        return run([*self._program, *arguments], f"buildah {arguments[0]}", show=show).strip()


# -- the base ---------------------------------------------------------------------------------------------


def cache() -> Path:
    """Where base images are kept for the next time."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "vipring"


_PACKAGES: Final = (
    "base-files,base-passwd,libc-bin,netbase,ca-certificates,bash,dash,coreutils,findutils,grep,sed,"
    "python3.15,python3.15-venv,libnftables1,tzdata"
)
_ADD_SOURCE: Final = f"""
cd "$1/etc/apt"
sed 's/ {DEBIAN}/ {_DEBIAN_OF_LIBNFTABLES}/' sources.list > sources.list.d/libnftables.list
printf 'Package: libnftables1\\nPin: release n={_DEBIAN_OF_LIBNFTABLES}*\\nPin-Priority: 990\\n' > preferences
"""
_CONFIGURE: Final = """
set -e
cd "$1"
# What the packages' own scripts would do. They cannot run on another architecture.
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
cp usr/share/libc-bin/nsswitch.conf etc/
cat usr/share/ca-certificates/mozilla/*.crt > etc/ssl/certs/ca-certificates.crt
rmdir var/run
ln -s /run var/run
mkdir -p usr/local/bin
ln -s ../../bin/python3.15 usr/local/bin/python
# tools/image_root.py reads which packages there are, and which files each has.
for package in var/cache/apt/archives/*.deb; do
  dpkg-deb --fsys-tarfile "$package" | tar --list | cut -c2- \
> "var/lib/dpkg/info/$(dpkg-deb --field "$package" Package).list"
  dpkg-deb --field "$package"
  printf 'Status: install ok installed\\n\\n'
done > var/lib/dpkg/status
rm -rf usr/share/man usr/share/info usr/share/locale
find usr/share/doc -type f ! -name copyright -delete
# What this machine is called, and where it has its packages from, stays here.
rm -f etc/hostname etc/resolv.conf etc/apt/sources.list etc/apt/sources.list.d/* etc/apt/apt.conf.d/99mmdebstrap
"""
_MMDEBSTRAP: Final = (
    "--variant=extract",
    f"--include={_PACKAGES}",
    f"--setup-hook={_ADD_SOURCE}",
    f"--extract-hook={_CONFIGURE}",
    DEBIAN,
)
_PATH: Final = "PATH=/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"


def cached_base(source: str, platform: str) -> Path:
    """The cache's file for a base.

    Its name follows from all that makes the base, so no other commit's file passes for it.
    """
    recipe = BASE if source == "registry" else (_MMDEBSTRAP, _PATH)
    digest = hashlib.sha256(repr(recipe).encode()).hexdigest()
    return cache() / f"base-{source}-{_architecture(platform)}-{digest[:12]}.tar"


def provide_bases(buildah: Buildah, source: str, platforms: Sequence[str], work: Path) -> dict[str, Path]:
    """The cache's base image for each platform; one that it lacks is pulled, or made from Debian's packages.

    `source` is auto, registry or debian. All bases have the same source, because Python's paths differ between the two.
    auto prefers the one that the cache has for this machine, and then the registry. Raises BuildError.
    """
    sources = [source] if source != "auto" else ["registry", "debian"]
    first, *others = sorted(sources, key=lambda name: not cached_base(name, HOST).exists())
    try:
        return {platform: _provide_base(buildah, first, platform, work) for platform in platforms}
    except BuildError as error:
        if others != ["debian"]:
            raise
        say(f"no registry is reachable, so the base image is made from Debian's packages ({error})")
        return provide_bases(buildah, "debian", platforms, work)


def _provide_base(buildah: Buildah, source: str, platform: str, work: Path) -> Path:
    kept = cached_base(source, platform)
    if kept.exists():
        made = time.strftime("%Y-%m-%d", time.localtime(kept.stat().st_mtime))
        say(f"base image of {made} from {kept} (delete this file for a newer one)")
        return kept
    if source == "registry":
        say(f"pulling {BASE} for {platform}")
        image = buildah("pull", "--quiet", f"--platform={platform}", BASE)
    else:
        image = _make_base_from_debian(buildah, platform, work)
    kept.parent.mkdir(parents=True, exist_ok=True)
    with _write_whole(kept) as file:
        buildah("push", image, f"docker-archive:{file}")
    return kept


def load_base(buildah: Buildah, archive: Path, platform: str) -> str:
    """Put a base image into buildah's store, whatever it calls itself; its name there. Raises BuildError."""
    name = f"localhost/base:{_architecture(platform)}"
    image = buildah("pull", "--quiet", f"--platform={platform}", f"docker-archive:{archive}")
    buildah("tag", image, name)
    return name


def _make_base_from_debian(buildah: Buildah, platform: str, work: Path) -> str:
    """Make what BASE is for the Dockerfile: Debian with Python 3.15, and `python` in the path. The image's ID."""
    say(f"making a base image for {platform} from Debian's packages ({DEBIAN}, about half a minute)")
    setup = ["env", f"PYTHON={sys.executable}", str(ROOT / "tools/setup-tools.sh"), "base"]
    run(setup, "the installation of mmdebstrap")
    tree = work / "base.tar"
    settings = run(["apt-config", "dump", "--format", '%f "%v";%n', *_APT_OPTIONS], "apt-config")
    options = work / "apt.conf"
    options.write_text("".join(line + "\n" for line in settings.splitlines() if '""' not in line))
    architecture = _architecture(platform)
    local = ["--quiet", f"--aptopt={options}", f"--architectures={architecture}"]
    run(["mmdebstrap", *local, *_MMDEBSTRAP, str(tree)], "mmdebstrap")
    container = buildah("from", "scratch")
    buildah("add", "--quiet", container, str(tree), "/")
    tree.unlink()
    buildah("config", f"--arch={architecture}", f"--env={_PATH}", container)
    return buildah("commit", "--quiet", "--rm", container)


@contextmanager
def _write_whole(path: Path) -> Iterator[Path]:
    """A name beside `path` to write to: the file takes its place when it is complete, and is gone where it is not."""
    part = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        yield part
        part.replace(path)
    finally:
        part.unlink(missing_ok=True)


# -- the image --------------------------------------------------------------------------------------------


@contextmanager
def workplace() -> Iterator[Path]:
    """A directory for everything that is needed on the way. It goes at the end, also where buildah was interrupted."""
    with tempfile.TemporaryDirectory(prefix="vipring-image-", ignore_cleanup_errors=True) as directory:
        try:
            yield Path(directory)
        finally:
            mounts = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
            for mount in reversed(mounts):
                if mount.startswith(f"{directory}/"):
                    subprocess.run(["umount", "--lazy", mount], check=False)


def inputs(platform: str, bases: Mapping[str, Path]) -> str:
    """A digest of all that a platform's image is built from: its bases, this file, and what .dockerignore admits."""
    digest = hashlib.sha256(
        repr([(base.name, base.stat().st_mtime_ns) for base in (bases[HOST], bases[platform])]).encode()
    )
    lines = (ROOT / ".dockerignore").read_text(encoding="utf-8").splitlines()
    for name in ("Dockerfile", "tools/build_image.py", *(line[1:] for line in lines if line.startswith("!"))):
        for file in (ROOT / name, *sorted((ROOT / name).rglob("*"))):
            if file.is_file() and "__pycache__" not in file.parts:
                digest.update(repr((str(file.relative_to(ROOT)), file.stat().st_size)).encode())
                digest.update(file.read_bytes())
    return digest.hexdigest()


def source_of(archive: Path) -> str | None:
    """Where the base of the image in an archive came from: registry or debian. None if the archive does not tell."""
    return _label(archive, _SOURCE)


def _label(archive: Path, name: str) -> str | None:
    """A label of the image in an archive; None if there is no such image."""
    try:
        with tarfile.open(archive) as files:
            (entry,) = json.load(files.extractfile("manifest.json") or io.BytesIO())
            return str(
                json.load(files.extractfile(entry["Config"]) or io.BytesIO())["config"]["Labels"][name]
            )
    except OSError, tarfile.TarError, ValueError, KeyError, TypeError:
        return None


def build(source: str, archives: Mapping[str, Path]) -> None:
    """Build each platform's image into its archive, unless that is up to date. Raises BuildError.

    Nothing else is left behind but the bases in the cache.
    """
    name = full_name(default_image())
    if shutil.which("buildah") is None:
        raise BuildError("buildah is not installed; install it with: apt-get install buildah")
    with workplace() as work:
        buildah = Buildah(work)
        bases = provide_bases(buildah, source, sorted({HOST, *archives}), work)
        used = "registry" if bases[HOST] == cached_base("registry", HOST) else "debian"
        volumes: list[str] = []
        for platform, archive in archives.items():
            digest = inputs(platform, bases)
            if _label(archive, _INPUTS) == digest:
                say(f"{archive} is up to date (delete this file to build it again)")
                continue
            if not volumes:
                volumes = prepare_pip_volumes(work / "pip", pip_settings(ask_pip(work)), os.environ)
            loaded = {needed: load_base(buildah, bases[needed], needed) for needed in {HOST, platform}}
            arguments = {
                "BASE": loaded[platform],
                "BUILD_BASE": loaded[HOST],
                # buildah 1.28 does not set these by itself.
                "TARGETPLATFORM": platform,
                "BUILDPLATFORM": HOST,
                "BUILDARCH": _architecture(HOST),
            }
            say(f"building {name} for {platform}")
            buildah(
                "build",
                "--isolation=chroot",
                "--pull-never",
                "--network=host",
                "--format=docker",
                *(f"--volume={volume}" for volume in volumes),
                f"--platform={platform}",
                *(f"--build-arg={key}={value}" for key, value in arguments.items()),
                f"--label={_INPUTS}={digest}",
                f"--label={_SOURCE}={used}",
                f"--tag={name}",
                str(ROOT),
                show=True,
            )
            with _write_whole(archive) as file:
                buildah("push", name, f"docker-archive:{file}:{name}")


# -- the command ------------------------------------------------------------------------------------------


def _become_root_of_a_user_namespace() -> None:
    """An ordinary user builds inside a user namespace, which buildah makes. Does not return there."""
    if sys.platform != "linux":
        raise BuildError(
            "buildah needs Linux; build with Docker instead: see docs/reference/install.md#with-docker"
        )
    if os.geteuid() == 0:
        return
    if shutil.which("buildah") is None or shutil.which("newuidmap") is None:
        raise BuildError(
            "missing programs; install them with: sudo apt-get install buildah uidmap. "
            "Or build with Docker: see docs/reference/install.md#with-docker"
        )
    os.execvp("buildah", ["buildah", "unshare", sys.executable, *sys.orig_argv[1:]])


def _stop(number: int, _: object) -> NoReturn:
    raise SystemExit(128 + number)


def attempt(action: Callable[[], None], *, uses_buildah: bool = True) -> int:
    """Run an action; the exit status, with a line that says why it failed."""
    signal.signal(signal.SIGTERM, _stop)
    try:
        if uses_buildah:
            _become_root_of_a_user_namespace()
        action()
    except (BuildError, OSError) as error:
        print(f"image: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("image: interrupted", file=sys.stderr)
        return 130
    return 0


def add_base_option(parser: argparse.ArgumentParser) -> None:
    """Add `--base`."""
    parser.add_argument(
        "--base",
        choices=("auto", "registry", "debian"),
        default="auto",
        help=(
            "where the base image comes from: its registry, "
            "or made from Debian's packages where that is not reachable"
        ),
    )


def main() -> int:
    """Build the image and say how it comes to a node; 1 with a line that says why not."""
    parser = argparse.ArgumentParser(prog="python -m tools.build_image", description=__doc__)
    add_base_option(parser)
    parser.add_argument("--platform", choices=PLATFORMS, default=HOST, help=f"default: {HOST}")
    parser.add_argument(
        "--output",
        type=Path,
        metavar="FILE",
        help=f"default: {ARCHIVE}, or vipring-image-ARCH.tar for another platform",
    )
    given = parser.parse_args()
    file = given.output or archive_of(given.platform)
    if status := attempt(lambda: build(given.base, {given.platform: file.absolute()})):
        return status
    size_mb = file.stat().st_size / 1e6
    say(f"{default_image()} for {given.platform} is in {file} ({size_mb:.0f} MB). To bring it to a node:")
    print(f"  scp {file} NODE:/tmp/{file.name}")
    print(
        f"  ssh NODE sudo ctr -n k8s.io images import /tmp/{file.name}    "
        f"# with Docker: sudo docker load -i /tmp/{file.name}"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
