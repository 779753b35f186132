"""kubeconfigs in ordinary but unusual dress, read as client-go reads them."""

import base64
from pathlib import Path

import pytest

from cluster.api.kubeconfig import kubeconfig_access
from cluster.errors import CredentialsError
from tests.authorities import issue

CONFIG = """\
current-context: lab
clusters:
- name: c
  cluster:
    server: %s
%s
users:
- name: u
  user:
%s
contexts:
- name: lab
  context: {cluster: c, user: u}
"""


def written(
    directory: Path, server: str = "https://198.18.0.1:6443", cluster: str = "", user: str = ""
) -> Path:
    file = directory / "config"
    file.write_text(CONFIG % (server, cluster, user))
    return file


def test_empty_fields_count_as_left_out(tmp_path: Path) -> None:
    cluster = "    certificate-authority:\n    proxy-url: null\n    tls-server-name: ''"
    user = "    token: t\n    tokenFile:\n    as:\n    as-groups:\n    exec:"
    access = kubeconfig_access([written(tmp_path, cluster=cluster, user=user)])
    assert access.token is not None
    assert access.token.current() == "t"
    assert (access.headers, access.proxy, access.server_name) == ((), None, None)


def test_a_user_without_a_login(tmp_path: Path) -> None:
    access = kubeconfig_access([written(tmp_path)])
    assert access.token is None


@pytest.mark.parametrize("style", ["|", ">-"])
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_base64_over_several_lines(tmp_path: Path, style: str, end: str) -> None:
    data = base64.encodebytes(issue("kubernetes").pem).decode().splitlines()
    text = f"    certificate-authority-data: {style}\n" + "\n".join(f"      {line}" for line in data)
    file = written(tmp_path, cluster=text)
    file.write_bytes(file.read_text().replace("\n", end).encode("utf-8-sig"))
    assert kubeconfig_access([file]).tls is not None


@pytest.mark.parametrize(
    ("given", "server"),
    [
        ("198.18.0.1:8080", "http://198.18.0.1:8080"),
        ("api", "http://api"),
        ("HTTPS://api/", "https://api"),
        ("https://rancher/k8s/clusters/c-1?x=y", "https://rancher/k8s/clusters/c-1"),
    ],
)
def test_server(tmp_path: Path, given: str, server: str) -> None:
    assert kubeconfig_access([written(tmp_path, given)]).server == server


@pytest.mark.parametrize("given", ["api/path", "https://", "https://api:port", "unix:///x"])
def test_a_server_that_is_none(tmp_path: Path, given: str) -> None:
    with pytest.raises(
        CredentialsError, match="cluster 'c': server must be an http or https URL, or HOST:PORT"
    ):
        kubeconfig_access([written(tmp_path, given)])


def test_impersonation(tmp_path: Path) -> None:
    user = """\
    as: jane
    as-uid: "7"
    as-groups: [ops, viewers]
    as-user-extra: {"example.org/reason": [drill, test]}"""
    expected = (
        ("Impersonate-User", "jane"),
        ("Impersonate-Uid", "7"),
        ("Impersonate-Group", "ops"),
        ("Impersonate-Group", "viewers"),
        ("Impersonate-Extra-example.org%2Freason", "drill"),
        ("Impersonate-Extra-example.org%2Freason", "test"),
    )
    assert kubeconfig_access([written(tmp_path, user=user)]).headers == expected


@pytest.mark.parametrize(
    ("cluster", "user", "problem"),
    [
        ("", "    as-groups: [ops]", "user 'u': as-uid, as-groups and as-user-extra need the user in `as`"),
        ("", '    as: "a\\r\\nb"', "user 'u': Impersonate-User must be one line"),
        ("    insecure-skip-tls-verify: true\n    certificate-authority: x", "", "not both"),
        ("    certificate-authority: absent", "", "absent: no usable CA: No such file"),
        ("", "    client-certificate: absent", "absent: no usable client certificate and key: No such file"),
    ],
)
def test_contradictions_are_named(tmp_path: Path, cluster: str, user: str, problem: str) -> None:
    with pytest.raises(CredentialsError, match=problem):
        kubeconfig_access([written(tmp_path, cluster=cluster, user=user)])


def test_proxies(tmp_path: Path) -> None:
    """`proxy-url` wins over the environment, and NO_PROXY does not touch it."""
    environ = {"HTTPS_PROXY": "proxy:3128", "NO_PROXY": "other"}
    access = kubeconfig_access([written(tmp_path)], environ=environ)
    assert (access.proxy, access.proxy_from) == ("http://proxy:3128", "HTTPS_PROXY")
    file = written(tmp_path, cluster="    proxy-url: http://mine:1")
    access = kubeconfig_access([file], environ={**environ, "NO_PROXY": "*"})
    assert (access.proxy, access.proxy_from) == ("http://mine:1", "proxy-url")


def test_a_listed_file_that_cannot_be_reached_is_not_passed_over(tmp_path):
    """The next file could name another cluster. Root may read everything, so a loop of links stands in."""
    loop = tmp_path / "loop"
    loop.symlink_to(loop)
    with pytest.raises(CredentialsError, match="loop: cannot be read"):
        kubeconfig_access([loop, tmp_path / "missing"])
