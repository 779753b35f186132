"""Hands the login of `helm registry login` to buildah, cosign and syft."""

import base64
import json
import subprocess
from pathlib import Path
from typing import Final

from tools.build_image import BuildError, run

_TOKEN: Final = "<token>"  # noqa: S105 - not a secret
"""The user name by which a credential helper says that its secret is an identity token."""


def login_file(host: str, work: Path) -> Path | None:
    """A file with Helm's login for `host`. Without one, all programs use that of `docker login`. Raises BuildError.

    Helm leaves its logins to one of Docker's credential helpers, if it finds one. buildah ignores that setting,
    so such a login is copied to a file in the private directory `work`.
    """
    file = Path(run(["helm", "env", "HELM_REGISTRY_CONFIG"], "helm env").strip())
    if not file.is_file():
        return None
    try:
        config = json.loads(file.read_text(encoding="utf-8").strip() or "{}")
    except ValueError as error:
        raise BuildError(f"{file} is not JSON: {error}") from None
    # Helm keeps the login for Docker Hub under the URL of its index (oras-go, ServerAddressFromRegistry).
    for key in (host, f"https://index.{host.removeprefix('registry-1.')}/v1/"):
        helper = (config.get("credHelpers") or {}).get(key) or config.get("credsStore")
        if helper and (login := _ask(helper, key)):
            copy = work / "login.json"
            copy.touch(0o600)
            copy.write_text(json.dumps({"auths": {key: login}}), encoding="utf-8")
            return copy
        if not helper and key in (config.get("auths") or {}):
            return file
    return None


def _ask(helper: str, key: str) -> dict[str, str] | None:
    """A credential helper's login as an entry of `auths`, or None if it has none. Raises BuildError."""
    program = f"docker-credential-{helper}"
    try:
        done = subprocess.run([program, "get"], input=key, capture_output=True, encoding="utf-8", check=False)
    except OSError as error:
        raise BuildError(f"Helm keeps its logins in {program}, which cannot run: {error.strerror}") from None
    if done.returncode != 0:
        return None
    try:
        answer = json.loads(done.stdout)
        user, secret = answer["Username"], answer["Secret"]
    except ValueError, KeyError, TypeError:
        # The answer is not shown, because it may hold the secret.
        raise BuildError(f"{program} did not answer with a user name and a secret") from None
    entry = {"auth": base64.b64encode(f"{user}:{'' if user == _TOKEN else secret}".encode()).decode()}
    return entry | {"identitytoken": secret} if user == _TOKEN else entry
