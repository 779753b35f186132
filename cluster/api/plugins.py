"""Runs a kubeconfig's `auth-provider` through the Python package `kubernetes`."""

import logging  # noqa: TID251  (the package `kubernetes` reports a failed login only through logging)
from collections.abc import Callable, Sequence
from typing import Protocol, override

from cluster.errors import CredentialsError
from cluster.text import shown


class _PluginConfiguration(Protocol):
    """The part of kubernetes.client.Configuration that is read here."""

    def get_api_key_with_prefix(self, identifier: str, alias: str | None = None) -> str | None: ...


def _token_of(configuration: _PluginConfiguration) -> str:
    # The package `kubernetes` renamed the key "authorization" to "BearerToken". The alias covers both.
    value = configuration.get_api_key_with_prefix("BearerToken", alias="authorization") or ""
    return value.removeprefix("Bearer ")


class PluginToken:
    """The Authorization value that an auth-provider produced, renewed by asking the provider again."""

    def __init__(self, token: str, load: Callable[[], _PluginConfiguration]) -> None:
        self._token = token
        self._load = load

    def current(self) -> str:
        """The token that the provider gave."""
        return self._token

    def refresh(self) -> bool:
        """Ask the provider again (it may start a program: call this in a thread)."""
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


def _why_no_login(logged: Sequence[str]) -> str:
    """Explain in one line why an auth-provider returned no token. `logged` has the captured log messages."""
    if logged:
        return f"the login failed: {shown(_line(logged[-1]), 500)}"
    return "the login gave no token"


def _line(text: str) -> str:
    return " ".join(text.split())


def provider_login(where: str, context: str) -> PluginToken:
    """Log in by a context's auth-provider, such as `oidc`.

    `where` lists the kubeconfig's files as $KUBECONFIG does. Raises CredentialsError with the cause.
    """
    try:
        from kubernetes import client, config  # noqa: PLC0415  (a missing package must fail here)
    except ImportError as error:
        raise CredentialsError(
            f"{where}: context {context!r} logs in by an auth-provider, which needs the Python package kubernetes. "
            "vipring's wheel brings it along, but its image does not"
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

    token = _token_of(load())
    if not token:
        raise CredentialsError(f"{where}: context {context!r}: {_why_no_login(heard.texts)}")
    return PluginToken(token, load)
