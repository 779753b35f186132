"""Runs a kubeconfig's credential plugins (`exec`, `auth-provider`) through the Python package `kubernetes`."""

from __future__ import annotations

import logging  # noqa: TID251  (the package `kubernetes` reports a failed login only through logging)
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from typing_extensions import override

from cluster.api.credentials import TokenSource
from cluster.errors import CredentialsError
from cluster.text import quoted, shown


class _PluginConfiguration(Protocol):
    """The part of kubernetes.client.Configuration that is read here."""

    cert_file: str | None
    key_file: str | None

    def get_api_key_with_prefix(self, identifier: str, alias: str | None = None) -> str | None: ...


def _token_of(configuration: _PluginConfiguration) -> str:
    # The package `kubernetes` renamed the key "authorization" to "BearerToken". The alias covers both.
    value = configuration.get_api_key_with_prefix("BearerToken", alias="authorization") or ""
    return value.removeprefix("Bearer ")


class PluginToken:
    """The Authorization value that a login plugin produced, renewed by running the plugin again."""

    def __init__(self, token: str, load: Callable[[], _PluginConfiguration]) -> None:
        self._token = token
        self._load = load

    def current(self) -> str:
        """The token the plugin gave."""
        return self._token

    def refresh(self) -> bool:
        """Run the plugin again (it may start a program: call this in a thread)."""
        before = self._token
        loaded = self._load()
        self._token = _token_of(loaded) or before
        return self._token != before


class _Heard(logging.Handler):
    """Captures the log of the package `kubernetes`, which only logs a failed login and does not raise."""

    def __init__(self) -> None:
        super().__init__()
        self.texts: list[str] = []

    @override
    def emit(self, record: logging.LogRecord) -> None:
        self.texts.append(record.getMessage())


def _why_no_login(plugin: Mapping[str, object], logged: Sequence[str]) -> str:
    """Explain in one line why a credential plugin returned no credentials. `logged` has the captured log messages."""
    program = str(plugin.get("command") or "")
    if program and any(text.startswith("[Errno 2]") and program in text for text in logged):
        hint = str(plugin.get("installHint") or "")
        return (
            f"the login program {quoted(program)} is not installed{f': {shown(_line(hint))}' if hint else ''}"
        )
    if logged:
        return f"the login failed: {shown(_line(logged[-1]), 500)}"
    return "the login gave neither token nor certificate"


def _line(text: str) -> str:
    return " ".join(text.split())


def plugin_login(
    where: str, context: str, plugin: Mapping[str, object]
) -> tuple[TokenSource | None, str, str]:
    """Run a credential plugin, and return its token source, certificate file and key file, where present.

    `where` lists the kubeconfig's files as $KUBECONFIG does, and `plugin` is its `exec` section. Raises
    CredentialsError with the cause.
    """
    try:
        from kubernetes import client, config
    except ImportError as error:
        raise CredentialsError(
            f"{where}: context {context!r} logs in by a plugin, "
            "which needs the Python package kubernetes beside vipring: "
            "pipx inject vipring kubernetes, or pip install kubernetes"
        ) from error

    heard = _Heard()

    def load() -> _PluginConfiguration:
        loaded: _PluginConfiguration = client.Configuration()
        logging.getLogger().addHandler(heard)
        try:
            config.load_kube_config(  # type: ignore[no-untyped-call]  # has no types
                config_file=where, context=context, client_configuration=loaded
            )
        except Exception as error:  # a plugin may raise anything
            raise CredentialsError(f"{where}: context {context!r}: {_line(str(error))}") from error
        finally:
            logging.getLogger().removeHandler(heard)
        return loaded

    loaded = load()
    token = _token_of(loaded)
    if not token and not loaded.cert_file:
        raise CredentialsError(f"{where}: context {context!r}: {_why_no_login(plugin, heard.texts)}")
    return PluginToken(token, load) if token else None, loaded.cert_file or "", loaded.key_file or ""
