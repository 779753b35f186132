"""A real image registry on loopback, or on a host of a lab."""

import re
import secrets
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import anyio
import yaml

from chaos.lab.apiserver.tls import make_certificate
from chaos.lab.waiting import wait
from tests import debian

USER = "tester"


class Registry(NamedTuple):
    host: str
    password: str
    authorities: Path
    """A directory with its certificate authority, for SSL_CERT_DIR."""


@asynccontextmanager
async def registry(
    directory: Path,
    *,
    secure: bool,
    login: bool = False,
    address: str = "127.0.0.1",
    enter: Sequence[str] = (),
) -> AsyncIterator[Registry]:
    """With `secure`, it has TLS and asks for a login. `enter` leads into the network namespace that has `address`."""
    password = secrets.token_hex(8)
    authorities = directory / "authorities"
    authorities.mkdir(parents=True)
    config = {
        "version": "0.1",
        "log": {"accesslog": {"disabled": True}},
        "storage": {"filesystem": {"rootdirectory": str(directory / "store")}},
        "http": {"addr": f"{address}:0"},
    }
    if secure:
        made = make_certificate([address], datetime.now(UTC))
        (authorities / "ca.crt").write_text(made.ca_pem)
        (directory / "tls.pem").write_text(made.certificate_pem + made.key_pem)
        config["http"]["tls"] = dict.fromkeys(("certificate", "key"), str(directory / "tls.pem"))
    if secure or login:
        bcrypt = [
            "perl",
            "-e",
            "print crypt($ARGV[0], $ARGV[1])",
            password,
            f"$2b$04${secrets.token_hex(11)}",
        ]
        hashed = (await anyio.run_process(bcrypt)).stdout.decode()
        (directory / "htpasswd").write_text(f"{USER}:{hashed}\n")
        config["auth"] = {"htpasswd": {"realm": "test", "path": str(directory / "htpasswd")}}
    (directory / "config.yaml").write_text(yaml.safe_dump(config))
    command = [debian.program("docker-registry", "docker-registry"), "serve", directory / "config.yaml"]
    log = directory / "log"
    with log.open("w") as output:
        # It would read variables that begin with REGISTRY_ as settings.
        async with await anyio.open_process([*enter, *command], env={}, stdout=None, stderr=output) as server:

            async def host() -> str | None:
                assert server.returncode is None, log.read_text()
                found = re.search(r"listening on ([\d.]+:\d+)\D", log.read_text())
                return found and found[1]

            try:
                yield Registry(await wait(host, 60, "the registry's port"), password, authorities)
            finally:
                server.kill()


@asynccontextmanager
async def flat_registry(directory: Path, address: str, enter: Sequence[str]) -> AsyncIterator[Registry]:
    """A secure registry on port 443 of a lab's host.

    It answers 401 for any name but ACCOUNT/NAME, as Docker Hub is reported to.
    """
    async with registry(directory, secure=True, address=address, enter=enter) as behind:
        (directory / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{ access_log off; server {{
                listen {address}:443 ssl; ssl_certificate tls.pem; ssl_certificate_key tls.pem;
                client_max_body_size 0; proxy_request_buffering off; proxy_buffering off;
                proxy_http_version 1.1; proxy_set_header Host $http_host;
                location ~ ^/v2/($|[^/]+/[^/]+/(blobs|manifests|tags|referrers)/) {{
                    proxy_pass https://{behind.host};
                }}
                location / {{ return 401; }}
            }} }}
        """)
        command = [*enter, "nginx", "-e", "stderr", "-p", str(directory), "-c", "nginx.conf"]
        async with await anyio.open_process(command, stdout=None, stderr=None) as front:
            try:
                await wait(anyio.Path(directory, "nginx.pid").exists, 60, "nginx's port")
                yield behind._replace(host=address)
            finally:
                front.kill()
