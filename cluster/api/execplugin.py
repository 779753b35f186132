"""Runs a kubeconfig's `exec` plugin as client-go does (plugin/pkg/client/auth/exec/exec.go).

The package `kubernetes` is not used for this, because it hides a plugin's prompt unless the output is a terminal, and
never renews a certificate.
"""

import os
import shutil
import subprocess
import threading
import time
from datetime import datetime
from functools import cache
from pathlib import Path
from typing import Final, Literal

import msgspec

from cluster.errors import CredentialsError
from cluster.text import quoted, shown

_VERSIONS: Final = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")
_KIND: Final = "ExecCredential"


class _Variable(msgspec.Struct, frozen=True):
    name: str
    value: str = ""


class ExecPlugin(msgspec.Struct, frozen=True, rename="camel"):
    """The `exec` section of a kubeconfig's user."""

    command: str = ""
    args: tuple[str, ...] = ()
    env: tuple[_Variable, ...] = ()
    api_version: str = ""
    install_hint: str = ""
    provide_cluster_info: bool = False
    interactive_mode: Literal["", "Never", "IfAvailable", "Always"] = ""


class Credential(msgspec.Struct, frozen=True, rename="camel"):
    """The status of an ExecCredential: a token, a certificate with its key, or both."""

    token: str = ""
    client_certificate_data: str = ""
    client_key_data: str = ""
    expiration_timestamp: datetime | None = None

    @property
    def is_expired(self) -> bool:
        """Whether the time that the plugin gave for its end has passed."""
        end = self.expiration_timestamp
        return end is not None and end.timestamp() <= time.time()


class _Answer(msgspec.Struct, frozen=True, rename="camel"):
    api_version: str = ""
    kind: str = ""
    status: Credential | None = None


class ExecLogin:
    """Holds the latest `credential` of one plugin. The constructor runs the plugin, and raises CredentialsError.

    `cluster` is the JSON for the ExecCredential's spec.cluster, or empty. `whose` begins error messages.
    """

    def __init__(self, plugin: ExecPlugin, cluster: bytes, whose: str) -> None:
        self._plugin = plugin
        self._cluster = cluster
        self._whose = whose
        self._lock = threading.Lock()
        self._runs = 0
        self._failure = ""
        self.credential = self._run()

    def certificate(self) -> bytes:
        """Return the current client certificate and its key in PEM form, or nothing."""
        credential = self.credential
        if not credential.client_certificate_data:
            return b""
        return f"{credential.client_certificate_data}\n{credential.client_key_data}".encode()

    def renew(self, stale: Credential) -> bool:
        """Replace a credential that has expired or was refused, and return whether the current one differs from it.

        It blocks while the plugin runs. Concurrent callers share one run, so that the user gets one prompt. Raises
        CredentialsError.
        """
        runs_before = self._runs
        with self._lock:
            if self.credential is stale and self._runs == runs_before:
                try:
                    self.credential = self._run()
                    self._failure = ""
                except CredentialsError as error:
                    self._failure = str(error)
                self._runs += 1
            if self.credential is stale:
                raise CredentialsError(self._failure)
            return self.credential != stale

    def _run(self) -> Credential:
        plugin = self._plugin
        if plugin.api_version not in _VERSIONS:
            raise self._error(
                f"exec.apiVersion is {quoted(plugin.api_version)}; allowed: {', '.join(_VERSIONS)}"
            )
        interactive = plugin.interactive_mode != "Never" and os.isatty(0)
        if plugin.interactive_mode == "Always" and not interactive:
            raise self._error("exec.interactiveMode is Always, but the standard input is no terminal")
        spec: dict[str, object] = {"interactive": interactive}
        if self._cluster:
            spec["cluster"] = msgspec.Raw(self._cluster)
        request = {"apiVersion": plugin.api_version, "kind": _KIND, "spec": spec}
        variables = {variable.name: variable.value for variable in plugin.env}
        variables["KUBERNETES_EXEC_INFO"] = msgspec.json.encode(request).decode()
        program = f"the login program {quoted(plugin.command)}"
        try:
            # The plugin inherits the standard error, where it shows its prompts and explains its failures.
            done = subprocess.run(
                # On Windows, only `which` finds a script such as login.cmd.
                [shutil.which(plugin.command) or plugin.command, *plugin.args],
                stdin=None if interactive else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                env={**os.environ, **variables},
                check=False,
            )
        except FileNotFoundError:
            hint = shown(" ".join(plugin.install_hint.split()), 500)
            raise self._error(f"{program} is not installed{f': {hint}' if hint else ''}") from None
        except (OSError, ValueError) as error:
            raise self._error(f"{program} cannot be run: {shown(str(error), 500)}") from None
        if done.returncode:
            raise self._error(f"{program} failed with exit status {done.returncode}")
        try:
            return _credential_in(done.stdout, plugin.api_version)
        except ValueError as error:
            raise self._error(f"{program} {error}") from None

    def _error(self, text: str) -> CredentialsError:
        return CredentialsError(f"{self._whose}: {text}")


def _credential_in(output: bytes, api_version: str) -> Credential:
    """Decode a plugin's output. Raises a ValueError whose text quotes none of it, because it may hold a secret."""
    try:
        answer = msgspec.json.decode(output, type=_Answer)
    except msgspec.DecodeError, UnicodeDecodeError:
        answer = _Answer()
    if (answer.api_version, answer.kind) != (api_version, _KIND):
        raise ValueError(f"printed no {_KIND} of {api_version}")
    credential = answer.status or Credential()
    if not (credential.token or credential.client_certificate_data):
        raise ValueError("gave neither token nor certificate")
    if bool(credential.client_certificate_data) != bool(credential.client_key_data):
        raise ValueError("gave only one of certificate and key")
    if not (credential.token.isascii() and credential.token.isprintable()):
        raise ValueError("gave a token that is not one line of printable ASCII characters")
    return credential


def exec_login(plugin: ExecPlugin, base: Path, cluster: bytes, whose: str) -> ExecLogin:
    """Return this process's login by a plugin. All clients share it, so that a command prompts only once.

    A command with a directory is relative to `base`, the kubeconfig's. Raises CredentialsError.
    """
    if not plugin.command:
        raise CredentialsError(f"{whose}: exec.command is not set")
    if os.path.dirname(plugin.command):
        plugin = msgspec.structs.replace(plugin, command=str(base.absolute() / plugin.command))
    login = _shared_login(plugin, cluster, whose)
    # Renew it now, while no request's timeout runs and no progress line can cover a prompt.
    if login.credential.is_expired:
        login.renew(login.credential)
    return login


@cache
def _shared_login(plugin: ExecPlugin, cluster: bytes, whose: str) -> ExecLogin:
    return ExecLogin(plugin, cluster, whose)
