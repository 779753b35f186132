"""kubeconfig files (client-go's format, kubernetes.io/docs/concepts/configuration/organize-cluster-access-
kubeconfig).

Environment variables come in as a mapping, so that nothing here depends on the process it runs in.
"""

import base64
import binascii
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final
from urllib.parse import quote, urlsplit, urlunsplit

import msgspec
lazy import yaml

from cluster.api.credentials import Access, StaticToken, TokenFile, TokenSource
from cluster.api.execplugin import ExecLogin, ExecPlugin, exec_login
from cluster.api.files import cannot_read, may_exist, read_bytes
from cluster.api.plugins import provider_login
from cluster.api.proxies import proxy_of_environment
from cluster.api.tls import ClientTls
from cluster.errors import CredentialsError
from cluster.text import few
lazy from cluster.yamlerrors import yaml_problem
lazy from cluster.yamlfiles import first_document

_IN_HEADER_NAMES: Final = "!#$&'*+-.^_`|~"
_EXEC_EXTENSION: Final = "client.authentication.k8s.io/exec"
_PATH_SEPARATOR: Final = ";" if sys.platform == "win32" else ":"


class _Extension(msgspec.Struct, frozen=True):
    name: str = ""
    extension: object = None


class _Cluster(msgspec.Struct, frozen=True, rename="kebab"):
    server: str = ""
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    proxy_url: str = ""
    extensions: list[_Extension] = []


class _User(msgspec.Struct, frozen=True, rename="kebab"):
    token: str = ""
    token_file: str = msgspec.field(default="", name="tokenFile")
    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    username: str = ""
    exec_plugin: ExecPlugin | None = msgspec.field(default=None, name="exec")
    auth_provider: dict[str, object] | None = None
    as_: str = msgspec.field(default="", name="as")
    as_uid: str = ""
    as_groups: list[str] = []
    as_user_extra: dict[str, list[str]] = {}

    @property
    def has_certificate(self) -> bool:
        return bool(self.client_certificate or self.client_certificate_data)


class _Context(msgspec.Struct, frozen=True):
    cluster: str = ""
    user: str = ""
    namespace: str = ""


class _NamedCluster(msgspec.Struct, frozen=True):
    name: str = ""
    cluster: _Cluster = _Cluster()


class _NamedUser(msgspec.Struct, frozen=True):
    name: str = ""
    user: _User = _User()


class _NamedContext(msgspec.Struct, frozen=True):
    name: str = ""
    context: _Context = _Context()


class _Kubeconfig(msgspec.Struct, frozen=True, rename="kebab"):
    clusters: list[_NamedCluster] = []
    users: list[_NamedUser] = []
    contexts: list[_NamedContext] = []
    current_context: str = ""


def kubeconfig_paths(path: str | None, environ: Mapping[str, str]) -> tuple[Path, ...]:
    """The files that make up the kubeconfig: the one given, those of $KUBECONFIG, or ~/.kube/config."""
    if path:
        return (Path(path),)
    if listed := [part for part in environ.get("KUBECONFIG", "").split(_PATH_SEPARATOR) if part]:
        return tuple(Path(part) for part in listed)
    return (_default_path(environ),)


def _default_path(environ: Mapping[str, str]) -> Path:
    """Return the path of .kube/config in the home directory.

    Windows has up to three candidates for the home directory. As in client-go, the first that has this file is used.
    """
    home = environ.get("HOME")
    if sys.platform == "win32":
        drive, path, profile = (environ.get(name) for name in ("HOMEDRIVE", "HOMEPATH", "USERPROFILE"))
        homes = (home, drive + path if drive and path else None, profile)
        found = (each for each in homes if each and Path(each, ".kube", "config").exists())
        home = next(found, home or profile or homes[1])
    return Path(home or "/", ".kube", "config")


def context_names(paths: Sequence[Path]) -> list[str]:
    """List the context names in these kubeconfig files, and skip missing files. Raises CredentialsError."""
    return [each.name for path in paths if may_exist(path) for each in _load_kubeconfig(path).contexts]


def kubeconfig_access(
    paths: Sequence[Path], context: str | None = None, environ: Mapping[str, str] = frozendict()
) -> Access:
    """Load the API server's address and credentials from kubeconfig files. The first to define a name wins.

    As in kubectl, an `exec` plugin runs only for a user without a token or a certificate. Without a `proxy-url`, the
    proxy comes from the environment. No credentials are sent over plain HTTP.
    Raises a CredentialsError that names the file or the entry.
    """
    where = _PATH_SEPARATOR.join(str(path) for path in paths)
    files = [(path.parent, _load_kubeconfig(path)) for path in paths if len(paths) == 1 or may_exist(path)]
    name = context or next((file.current_context for _, file in files if file.current_context), None)
    if not files:
        raise CredentialsError(f"{where}: none of these files exists")
    if name is None:
        raise CredentialsError(f"{where}: current-context is not set and no context was asked for")
    _, found = _find(files, lambda file: file.contexts, name, where, "context")
    chosen = found.context
    base, named = _find(files, lambda file: file.clusters, chosen.cluster, where, "cluster")
    cluster = named.cluster
    server = _server(cluster, f"{where}: cluster {chosen.cluster!r}")
    user_base = base
    user = _User()
    if chosen.user:
        user_base, login = _find(files, lambda file: file.users, chosen.user, where, "user")
        user = login.user
    whose = f"{where}: user {chosen.user!r}"
    headers = _impersonation(user, whose)
    secure = server.startswith("https://")
    token = None
    plugin = None
    if secure:
        token = provider_login(where, name) if user.auth_provider else _token(user, user_base, whose)
        if user.exec_plugin and token is None and not user.has_certificate:
            info = _cluster_info(base, cluster, server) if user.exec_plugin.provide_cluster_info else b""
            plugin = exec_login(user.exec_plugin, user_base, info, f"{where}: context {name!r}")
    proxy = (cluster.proxy_url, "proxy-url") if cluster.proxy_url else proxy_of_environment(server, environ)
    return Access(
        server=server,
        namespace=chosen.namespace or "default",
        tls=_tls(base, cluster, user_base, user, plugin, where) if secure else None,
        token=token,
        plugin=plugin,
        server_name=cluster.tls_server_name or None,
        proxy=proxy[0] if proxy else None,
        proxy_from=proxy[1] if proxy else "",
        headers=headers,
    )


def _server(cluster: _Cluster, whose: str) -> str:
    """Validate and return a kubeconfig cluster's server URL. As in kubectl, the default scheme is http.

    `whose` names the cluster's entry in error messages.
    """
    given = cluster.server
    if not given:
        raise CredentialsError(f"{whose}: server is not set")
    url = urlsplit(given if "://" in given else f"http://{given}")
    try:
        usable = url.scheme in {"http", "https"} and url.hostname and url.port != 0
    except ValueError:  # a port that is no number
        usable = False
    if not usable or ("://" not in given and url.path.strip("/")):
        raise CredentialsError(f"{whose}: server must be an http or https URL, or HOST:PORT, is {given!r}")
    return urlunsplit(url._replace(path=url.path.rstrip("/"), query="", fragment=""))


def _token(user: _User, base: Path, whose: str) -> TokenSource | None:
    if user.token_file:
        return TokenFile(base / user.token_file, user.token or None)
    if user.token:
        return StaticToken(user.token, f"{whose}: token")
    if user.username and not (user.has_certificate or user.exec_plugin):
        raise CredentialsError(
            f"{whose}: logs in by password, which no API server takes since Kubernetes 1.19"
        )
    return None


def _cluster_info(base: Path, cluster: _Cluster, server: str) -> bytes:
    """Describe the cluster in JSON, for an `exec` plugin with `provideClusterInfo`."""
    authority = "".join(cluster.certificate_authority_data.split())
    if cluster.certificate_authority and not authority:
        path = base / cluster.certificate_authority
        try:
            authority = base64.b64encode(read_bytes(path)).decode()
        except OSError as error:
            raise cannot_read(path, error) from error
    configs = (entry.extension for entry in cluster.extensions if entry.name == _EXEC_EXTENSION)
    info = {
        "server": server,
        "tls-server-name": cluster.tls_server_name,
        "insecure-skip-tls-verify": cluster.insecure_skip_tls_verify,
        "certificate-authority-data": authority,
        "proxy-url": cluster.proxy_url,
        "config": next(configs, None),
    }
    return msgspec.json.encode({key: value for key, value in info.items() if value})


def _impersonation(user: _User, whose: str) -> tuple[tuple[str, str], ...]:
    """Build the Impersonate-* headers from a kubeconfig user's `as`, `as-uid`, `as-groups` and `as-user-extra`."""
    extra = [(key, value) for key, values in user.as_user_extra.items() for value in values]
    if not user.as_ and (user.as_uid or user.as_groups or extra):
        raise CredentialsError(f"{whose}: as-uid, as-groups and as-user-extra need the user in `as`")
    headers = [("Impersonate-User", user.as_), ("Impersonate-Uid", user.as_uid)]
    headers += [("Impersonate-Group", group) for group in user.as_groups]
    headers += [(f"Impersonate-Extra-{quote(key, safe=_IN_HEADER_NAMES)}", value) for key, value in extra]
    for name, value in headers:
        if not value.isprintable():
            raise CredentialsError(f"{whose}: {name} must be one line of printable characters, is {value!r}")
    return tuple((name, value) for name, value in headers if value)


def _tls(
    base: Path, cluster: _Cluster, user_base: Path, user: _User, plugin: ExecLogin | None, where: str
) -> ClientTls:
    """Build the TLS settings from a kubeconfig's cluster and user entries.

    The cluster's file names are relative to `base`, and the user's to `user_base`. `where` begins error messages.
    """
    ca_data = _decoded(cluster.certificate_authority_data, f"{where}: certificate-authority-data")
    if cluster.insecure_skip_tls_verify and (ca_data or cluster.certificate_authority):
        raise CredentialsError(
            f"{where}: a cluster may have a certificate-authority or insecure-skip-tls-verify, not both"
        )
    return ClientTls(
        ca_file=base / cluster.certificate_authority if cluster.certificate_authority else None,
        ca_data=ca_data,
        verify=not cluster.insecure_skip_tls_verify,
        cert_file=user_base / user.client_certificate if user.client_certificate else None,
        cert_data=_decoded(user.client_certificate_data, f"{where}: client-certificate-data"),
        key_file=user_base / user.client_key if user.client_key else None,
        key_data=_decoded(user.client_key_data, f"{where}: client-key-data"),
        supply=plugin.certificate if plugin else None,
    )


def _find[Entry: (_NamedCluster, _NamedUser, _NamedContext)](
    files: Sequence[tuple[Path, _Kubeconfig]],
    entries: Callable[[_Kubeconfig], Sequence[Entry]],
    name: str,
    where: str,
    what: str,
) -> tuple[Path, Entry]:
    for base, file in files:
        for entry in entries(file):
            if entry.name == name:
                return base, entry
    known = sorted({entry.name for _, file in files for entry in entries(file)})
    raise CredentialsError(
        f"{where}: {what} {name!r} is not defined{f'; there are: {few(known)}' if known else ''}"
    )


def _load_kubeconfig(path: Path) -> _Kubeconfig:
    try:
        data = read_bytes(path)
    except OSError as error:
        raise cannot_read(path, error) from error
    try:
        loaded = first_document(data)
    except yaml.YAMLError as error:
        # Replace PyYAML's message, because it quotes the faulty line, which could leak a token.
        line, problem = yaml_problem(error, data.decode(errors="replace"))
        raise CredentialsError(f"{path}: {f'line {line}: ' if line else ''}{problem}") from None
    except RecursionError:
        raise CredentialsError(f"{path}: is not YAML: is nested too deeply") from None
    try:
        return msgspec.convert(_as_go_reads(loaded) or {}, _Kubeconfig)
    except msgspec.ValidationError as error:
        raise CredentialsError(f"{path}: is not a kubeconfig: {error}") from error


def _as_go_reads(value: object) -> object:
    """Remove null values from parsed YAML, because client-go treats an empty field as absent."""
    match value:
        case dict():
            return {key: _as_go_reads(inner) for key, inner in value.items() if inner is not None}
        case list():
            return [_as_go_reads(inner) for inner in value if inner is not None]
        case _:
            return value


def _decoded(data: str, where: str) -> bytes | None:
    if not data:
        return None
    try:
        return base64.b64decode("".join(data.split()), validate=True)
    except (binascii.Error, ValueError) as error:
        raise CredentialsError(f"{where}: must be base64: {error}") from error
