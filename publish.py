"""Pushes the image for all platforms, and the Helm chart under both its names, to a registry. The charts name the pushed image.

`make push` runs it. Like build_image.py, it needs only the standard library.
"""

from __future__ import annotations

import argparse
import ipaddress
import re
import shutil
import socket
import ssl
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from build_image import (
    PLATFORMS,
    ROOT,
    Buildah,
    BuildError,
    add_base_option,
    archive_of,
    attempt,
    build,
    default_image,
    run,
    say,
    workplace,
)

_REGISTRY: Final = re.compile(
    r"(?P<host>(?:localhost|[a-z0-9-]+(?:\.[a-z0-9-]+)+)(?::\d{1,5})?|[a-z0-9-]+:\d{1,5})"
    r"(?:/[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*)*"
)
"""A name without dot or port is no host: nodes would take it for an account on a public registry."""
_REFUSED: Final = re.compile(
    r"unauthorized|authentication required|denied|credential|forbidden|\b40[13]\b", re.IGNORECASE
)
_CHART_DEFAULTS: Final = ("values.yaml", "files/defaults.yaml")
CHARTS: Final = {"vipring": "null", "metallb": "false"}
"""The chart's names, each with its default of speaker.ignoreExcludeLB (docs/decisions/069-two-chart-names.md)."""


class Registry(NamedTuple):
    """Where to push: `prefix` is `host`, which includes a port, with a path or without."""

    host: str
    prefix: str

    @classmethod
    def parse(cls, text: str) -> Registry:
        """Raises BuildError."""
        found = _REGISTRY.fullmatch(text.removeprefix("oci://").rstrip("/"))
        if found is None:
            wrong = (
                f"REGISTRY={text} is not HOST[:PORT][/PATH] in lower case" if text else "REGISTRY is not set"
            )
            raise BuildError(f"{wrong}; for example: make push REGISTRY=registry.example/team")
        return cls(found["host"], found[0])

    def speaks_plain_http(self) -> bool:
        """Whether it is on loopback, and has no TLS. Any other registry must have TLS. Raises BuildError."""
        try:
            address = urlsplit(f"//{self.host}")
            if (
                address.hostname != "localhost"
                and not ipaddress.ip_address(address.hostname or "").is_loopback
            ):
                return False
            port = address.port or 443
        except ValueError:
            return False
        try:
            with socket.create_connection((address.hostname, port), timeout=10) as connection:
                ssl.create_default_context().wrap_socket(connection, server_hostname=address.hostname).close()
        except ssl.SSLError as error:
            return not isinstance(error, ssl.SSLCertVerificationError)
        except OSError as error:
            raise BuildError(f"no registry answers at {address.hostname}:{port}: {error}") from None
        return False


def package_chart(repository: str, work: Path, name: str = "vipring") -> Path:
    """The chart as an archive below `work`, named as one of CHARTS, with `repository` as its default image. Raises BuildError."""
    chart = shutil.copytree(ROOT / "manifests/chart", work / name)

    def change(file: str, key: str, old: str, new: str) -> None:
        text, line = (chart / file).read_text(encoding="utf-8"), f"{key}: {old}"
        if text.count(line) != 1:
            raise BuildError(f"manifests/chart/{file} must say {line!r} once")
        (chart / file).write_text(text.replace(line, f"{key}: {new}"), encoding="utf-8")

    change("Chart.yaml", "name", "vipring", name)
    for file in _CHART_DEFAULTS:
        change(file, "repository", default_image().rpartition(":")[0], repository)
        change(file, "ignoreExcludeLB", "null", CHARTS[name])
    run(["helm", "package", str(chart), f"--destination={work}"], "helm package")
    (package,) = work.glob(f"{name}-*.tgz")
    return package


def _helms_login(host: str) -> list[str]:
    """buildah's option for the login of `helm registry login`. Without one, both programs use that of `docker login`."""
    file = Path(run(["helm", "env", "HELM_REGISTRY_CONFIG"], "helm env").strip())
    return (
        [f"--authfile={file}"] if file.is_file() and f'"{host}"' in file.read_text(encoding="utf-8") else []
    )


@contextmanager
def _explaining_refusals(host: str) -> Iterator[None]:
    try:
        yield
    except BuildError as error:
        if not _REFUSED.search(str(error)):
            raise
        raise BuildError(
            f"{host} refused the push; log in as a user who may write there: helm registry login {host} ({error})"
        ) from None


def push(registry: Registry, source: str, platforms: Sequence[str]) -> None:
    """Build what is not up to date, and push it. The charts go last, so they never name a missing image. Raises BuildError."""
    if shutil.which("helm") is None:
        raise BuildError("helm is not installed; see https://helm.sh/docs/intro/install/")
    plain = registry.speaks_plain_http()
    repository = f"{registry.prefix}/vipring"
    image = f"{repository}:{default_image().rpartition(':')[2]}"
    charts = f"oci://{registry.prefix}/charts"
    archives = {platform: archive_of(platform) for platform in platforms}
    build(source, archives)
    with workplace() as work:
        packages = {name: package_chart(repository, work, name) for name in CHARTS}
        buildah = Buildah(work)
        buildah("manifest", "create", "index")
        for archive in archives.values():
            buildah("manifest", "add", "index", f"docker-archive:{archive}")
        options = [*_helms_login(registry.host), *(["--tls-verify=false"] if plain else [])]
        helm_options = ["--plain-http"] if plain else []
        with _explaining_refusals(registry.host):
            say(f"pushing {image} for {' and '.join(platforms)}")
            buildah(
                "manifest", "push", "--quiet", "--all", "--format=oci", *options, "index", f"docker://{image}"
            )
            for name, package in packages.items():
                say(f"pushing {charts}/{name}")
                run(["helm", "push", *helm_options, str(package), charts], "helm push")
    say("pushed. To move from MetalLB, see docs/helm.md. For a new installation:")
    print("  kubectl apply -f manifests/namespace.yaml")
    print(" ", "helm install vipring", f"{charts}/vipring", "-n metallb-system --wait", *helm_options)


def main() -> int:
    """Push image and charts; 1 with a line that says why not."""
    parser = argparse.ArgumentParser(prog="publish.py", description=__doc__)
    parser.add_argument(
        "registry", metavar="REGISTRY", help="HOST[:PORT][/PATH], such as registry.example/team"
    )
    add_base_option(parser)
    parser.add_argument("--platform", choices=PLATFORMS, help="only this one; default: all")
    given = parser.parse_args()
    platforms = [given.platform] if given.platform else PLATFORMS
    return attempt(lambda: push(Registry.parse(given.registry), given.base, platforms))


if __name__ == "__main__":
    sys.exit(main())
