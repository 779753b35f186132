"""The programs of a real control plane: found on this machine, installed from conda-forge, or built once by Go.

`python -m chaos.lab.kubernetes.programs` says where they are, and provides what is missing. It looks in the
directories $KUBEBUILDER_ASSETS and $VIPRING_CONTROLPLANE, in the cache that it fills, and in $PATH.
With the argument `tools`, it provides Helm and the other small `TOOLS` instead, and with `nodes` the `NODE_PROGRAMS`.
With `release VERSION`, it builds that Kubernetes, and prints a directory for $KUBEBUILDER_ASSETS.
"""

import fcntl
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from chaos.lab.errors import LabError


class Source(NamedTuple):
    """A Go module, and where a program is in it."""

    module: str
    version: str
    package: str = ""


KUBERNETES: Final = Source("k8s.io/kubernetes", "v1.35.4")
PROGRAMS: Final = {
    "kube-apiserver": KUBERNETES._replace(package="/cmd/kube-apiserver"),
    "etcd": Source("go.etcd.io/etcd/server/v3", "v3.6.5"),
    "kube-controller-manager": KUBERNETES._replace(package="/cmd/kube-controller-manager"),
    "kube-proxy": KUBERNETES._replace(package="/cmd/kube-proxy"),
}
NODE_PROGRAMS: Final = {
    name: KUBERNETES._replace(package=f"/cmd/{name}") for name in ("kubelet", "kube-scheduler")
}
"""What a lab with real kubelets needs beside those."""
_KNOWN: Final = PROGRAMS | NODE_PROGRAMS | {"kubectl": KUBERNETES._replace(package="/cmd/kubectl")}
"""kubectl is built only when a benchmark needs it and the machine has none."""

_PACKAGES: Final = ("kubernetes-server=1.34.3", "kubernetes-node=1.34.3")
"""conda-forge's Kubernetes, which saves about 7 minutes of building. It has neither etcd nor kubectl."""
_PACKAGED: Final = (
    "kube-apiserver",
    "kube-controller-manager",
    "kube-proxy",
    "kube-scheduler",
    "kubelet",
    "kubeadm",
)


class Tool(NamedTuple):
    """A program that tests need in one version.

    It has a name, a package in conda-forge, and a source if Go can build it.
    """

    program: str
    package: str
    source: Source | None = None

    @property
    def version(self) -> str:
        """As its maker writes it, such as v3.19.0."""
        return "v" + self.package.partition("=")[2]


TOOLS: Final = {
    "helm3": Tool("helm", "kubernetes-helm=3.19.0", Source("helm.sh/helm/v3", "v3.19.0", "/cmd/helm")),
    "helm4": Tool("helm", "kubernetes-helm=4.2.0", Source("helm.sh/helm/v4", "v4.2.0", "/cmd/helm")),
    "actionlint": Tool(
        "actionlint", "actionlint=1.7.12", Source("github.com/rhysd/actionlint", "v1.7.12", "/cmd/actionlint")
    ),
    # Debian 12 has kubectl 1.20, which lacks flags that the manual uses.
    "kubectl": Tool(
        "kubectl", "kubernetes-client=1.34.3", Source(KUBERNETES.module, "v1.34.3", "/cmd/kubectl")
    ),
    "kustomize": Tool("kustomize", "kustomize=5.7.1", Source("sigs.k8s.io/kustomize/kustomize/v5", "v5.7.1")),
    # Traefik's go.mod replaces a module by a directory that the published module lacks, so Go cannot build it.
    "traefik": Tool("traefik", "traefik=3.7.1"),
    "cosign": Tool(
        "cosign", "cosign=3.0.4", Source("github.com/sigstore/cosign/v3", "v3.0.4", "/cmd/cosign")
    ),
    "syft": Tool("syft", "syft=1.44.0", Source("github.com/anchore/syft", "v1.44.0", "/cmd/syft")),
}
_ON_DEMAND: Final = ("traefik", "cosign", "syft")
"""`make test-extended` does without these, and they are large."""
CACHE: Final = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "vipring" / "controlplane"
ON_PATH: Final = CACHE / "bin"
"""The tests put this directory first in PATH, because they run commands of the manual as they are written."""


def program(name: str, source: Source | None = None) -> Path:
    """Where a program is. If it is nowhere, it is installed from conda-forge, or else built. Raises LabError.

    `source` is for a program that this file does not list.
    """
    given = [os.environ.get(variable, "") for variable in ("KUBEBUILDER_ASSETS", "VIPRING_CONTROLPLANE")]
    places = [*given, str(CACHE), os.environ.get("PATH", "")]
    if found := shutil.which(name, path=os.pathsep.join(place for place in places if place)):
        return Path(found).absolute()
    with _locked(CACHE / "lock"):
        if name in _PACKAGED and not (CACHE / name).exists():
            _install(_PACKAGES, {packaged: CACHE / packaged for packaged in _PACKAGED})
    _build_once(name, source or _KNOWN[name], CACHE)
    return CACHE / name


def release(version: str) -> Path:
    """A directory with the control plane and kube-proxy of a Kubernetes release, such as v1.35.4. Raises LabError."""
    directory = CACHE / f"kubernetes-{version}"
    for name, source in _KNOWN.items():
        if name.startswith("kube-"):
            _build_once(name, source._replace(version=version), directory)
    return directory


@contextmanager
def _locked(file: Path) -> Iterator[None]:
    """Keep other processes from providing the same program meanwhile."""
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _build_once(name: str, source: Source, directory: Path) -> None:
    with _locked(directory / "lock"):
        if not (directory / name).exists():
            _build(name, source, directory)


def tool(name: str) -> Path:
    """Where one of `TOOLS` is. The first call installs it from conda-forge, or else builds it. Raises LabError."""
    wanted = TOOLS[name]
    path = CACHE / f"{wanted.program}-{wanted.version}"
    if not path.exists():
        with _locked(CACHE / f"{path.name}.lock"):
            if path.exists():
                return path
            if not _install([wanted.package], {wanted.program: path}):
                if wanted.source is None:
                    raise LabError(
                        f"{name} is missing: it needs micromamba, which installs {wanted.package} from conda-forge; "
                        f"or put the program at {path}"
                    )
                _build(path.name, wanted.source, CACHE)
    return path


def _link(name: str) -> Path:
    """Put one of `TOOLS` under its plain name in `ON_PATH`. Raises LabError."""
    path = tool(name)
    link = ON_PATH / TOOLS[name].program
    if link.resolve() != path.resolve():
        ON_PATH.mkdir(exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(path)
    return link


def _install(packages: Iterable[str], paths: Mapping[str, Path]) -> bool:
    """Copy programs out of conda-forge packages to these paths. False without micromamba, or where that fails."""
    micromamba = shutil.which("micromamba")
    if micromamba is None:
        return False
    with tempfile.TemporaryDirectory(dir=CACHE) as directory:
        prefix = Path(directory) / "prefix"
        create = [
            micromamba,
            "create",
            "--quiet",
            "--yes",
            "--no-deps",
            "--always-copy",
            f"--prefix={prefix}",
        ]
        channel = ["--override-channels", "-c", "conda-forge"]
        if subprocess.run([*create, *channel, *packages], check=False).returncode:
            return False
        for name, path in paths.items():
            (prefix / "bin" / name).rename(path)
    return True


def _build(name: str, source: Source, directory: Path) -> None:
    go = shutil.which("go")
    if go is None:
        searched = name in _KNOWN and directory == CACHE
        other = "name its directory in KUBEBUILDER_ASSETS" if searched else f"put it at {directory / name}"
        raise LabError(
            f"{name} is missing: install Go 1.27 or later from https://go.dev/dl to build it, or {other}"
        )
    print(f"building {name} {source.version} into {directory}; minutes, once", file=sys.stderr)
    # Programs of one module share the versions of their libraries, so Go compiles each library once.
    module = directory / ("kubernetes-module" if name in _KNOWN else f"{name}-module")
    module.mkdir(exist_ok=True)
    environment = {"GOGC": "400", "CGO_ENABLED": "0", **os.environ}

    def run(*arguments: str) -> str:
        command = ["nice", go, *arguments]
        done = subprocess.run(
            command, cwd=module, env=environment, stdout=subprocess.PIPE, text=True, check=False
        )
        if done.returncode:
            raise LabError(f"{' '.join(command)}: failed in {module}")
        return done.stdout

    if not (module / "go.mod").exists():
        run("mod", "init", "controlplane")
    # What the program's own go.mod replaces counts only there. Kubernetes takes its libraries from its source tree.
    kept = json.loads(run("mod", "download", "-json", f"{source.module}@{source.version}"))["GoMod"]
    for replaced in json.loads(run("mod", "edit", "-json", kept)).get("Replace") or ():
        old = replaced["Old"]["Path"]
        new = replaced["New"]
        if "Version" in new:
            run("mod", "edit", f"-replace={old}={new['Path']}@{new['Version']}")
        elif source.module == KUBERNETES.module:
            run("mod", "edit", f"-replace={old}={old}@v0{source.version[2:]}")
    package = source.module + source.package
    run("get", "-tool", f"{package}@{source.version}")
    version = source.version if source.module == KUBERNETES.module else KUBERNETES.version
    link = f"-ldflags=-s -w -X k8s.io/component-base/version.gitVersion={version}"
    run("build", "-trimpath", "-gcflags=all=-dwarf=false", link, "-o", name, package)
    (module / name).rename(directory / name)


def _provide(arguments: list[str]) -> Iterable[Path]:
    match arguments:
        case ["tools"]:
            paths = [tool(name) for name in TOOLS if name not in _ON_DEMAND]
            link = _link("kubectl")
            return [*paths, link]
        case ["nodes"]:
            return map(program, NODE_PROGRAMS)
        case ["release", version]:
            return [release(version)]
        case _:
            return map(program, PROGRAMS)


if __name__ == "__main__":
    try:
        for found in _provide(sys.argv[1:]):
            print(found)
    except LabError as error:
        sys.exit(str(error))
