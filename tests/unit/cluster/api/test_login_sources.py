"""What kubeconfigs, token files, plugins and the environment contribute to a login, and how their errors read."""

import base64
import json
import logging
import os
import ssl
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from cluster.api.credentials import TokenFile
from cluster.api.files import cannot_read
from cluster.api.kubeconfig import kubeconfig_access, kubeconfig_paths
from cluster.api.plugins import provider_login
from cluster.api.proxies import proxy_of_environment
from cluster.errors import CredentialsError
from tests.authorities import issue

ME = issue("me")
WITH_KEY = base64.b64encode(ME.pem + ME.key_pem).decode()
VERIFIED = {"certificate-authority-data": base64.b64encode(ME.pem).decode()}


@pytest.fixture
def write_kubeconfig(tmp_path):
    def write(cluster=VERIFIED, user=None, **context):
        entries = {
            "current-context": "lab",
            "contexts": [{"name": "lab", "context": {"cluster": "c", "user": "u", **context}}],
            "clusters": [{"name": "c", "cluster": {"server": "https://api.invalid", **cluster}}],
            "users": [{"name": "u", "user": user}],
        }
        file = tmp_path / "config"
        file.write_text(json.dumps(entries))
        return file

    return write


def problem(function, *arguments):
    with pytest.raises(CredentialsError) as caught:
        function(*arguments)
    return str(caught.value)


@pytest.mark.parametrize(("given", "namespace"), [("here", "here"), (None, "default")])
def test_the_namespace_is_that_of_the_context(write_kubeconfig, given, namespace):
    assert kubeconfig_access([write_kubeconfig(namespace=given)]).namespace == namespace


@pytest.mark.parametrize(
    ("cluster", "mode"),
    [(VERIFIED, ssl.CERT_REQUIRED), ({"insecure-skip-tls-verify": True}, ssl.CERT_NONE)],
    ids=["verified", "skipped"],
)
def test_the_server_is_verified_unless_the_cluster_says_otherwise(write_kubeconfig, cluster, mode):
    (context,) = kubeconfig_access([write_kubeconfig(cluster)]).tls.contexts()
    assert context.verify_mode == mode


def test_a_password_beside_a_certificate_is_passed_over(write_kubeconfig):
    user = {"username": "me", "password": "old", "client-certificate-data": WITH_KEY}
    assert kubeconfig_access([write_kubeconfig(user=user)]).token is None


def test_a_missing_token_file_gives_no_empty_token(write_kubeconfig, tmp_path):
    token = kubeconfig_access([write_kubeconfig(user={"tokenFile": "gone"})]).token
    assert problem(token.current) == f"{tmp_path}/gone: cannot be read: No such file or directory"


def test_an_unknown_context_is_answered_with_those_that_exist(write_kubeconfig):
    file = write_kubeconfig()
    assert (
        problem(kubeconfig_access, [file], "lap") == f"{file}: context 'lap' is not defined; there are: lab"
    )


@pytest.mark.parametrize(
    ("error", "text"),
    [(yaml.YAMLError("S3cret"), "is not YAML"), (RecursionError(), "is not YAML: is nested too deeply")],
)
def test_a_parser_error_without_a_place_names_no_line(write_kubeconfig, error, text, monkeypatch):
    def fail(_):
        raise error

    monkeypatch.setattr("cluster.api.kubeconfig.first_document", fail)
    file = write_kubeconfig()
    assert problem(kubeconfig_access, [file]) == f"{file}: {text}"


def test_on_windows_a_home_that_cannot_be_examined_is_passed_over(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.api.kubeconfig.sys", SimpleNamespace(platform="win32"))
    file = tmp_path / ".kube" / "config"
    file.parent.mkdir()
    file.touch()
    too_long = str(tmp_path / ("x" * 300))
    assert kubeconfig_paths(None, {"HOME": too_long, "USERPROFILE": str(tmp_path)}) == (file,)


def test_a_token_file_that_seems_unchanged_is_read_again_only_after_a_refusal(tmp_path):
    def write(text):
        file.write_text(text)
        os.utime(file, (1, 1))

    file = tmp_path / "token"
    token = TokenFile(file)
    write("one")
    assert token.current() == "one"
    write("two")
    assert token.current() == "one"
    assert token.refresh() is True
    assert token.current() == "two"


def test_an_error_without_a_number_is_shown_by_its_text():
    assert str(cannot_read(Path("token"), OSError("gone"))) == "token: cannot be read: gone"


def test_a_provider_says_that_the_image_lacks_the_package_kubernetes(monkeypatch):
    monkeypatch.setitem(sys.modules, "kubernetes", None)
    assert problem(provider_login, "config", "lab") == (
        "config: context 'lab' logs in by an auth-provider, which needs the Python package kubernetes. "
        "vipring's wheel brings it along, but its image does not"
    )


@pytest.mark.parametrize(
    ("logged", "shown"),
    [
        ("x" * 500, "x" * 500),
        ("x" * 501, "x" * 500 + "… (501 characters)"),
    ],
    ids=["long", "too long"],
)
def test_a_failed_login_of_a_provider_quotes_the_log(logged, shown, monkeypatch):
    nothing = SimpleNamespace(get_api_key_with_prefix=lambda *_, **__: None)
    kubernetes = SimpleNamespace(
        client=SimpleNamespace(Configuration=lambda: nothing),
        config=SimpleNamespace(load_kube_config=lambda **_: logging.getLogger().error(logged)),
    )
    monkeypatch.setitem(sys.modules, "kubernetes", kubernetes)
    assert problem(provider_login, "config", "lab") == f"config: context 'lab': the login failed: {shown}"


@pytest.mark.parametrize(
    ("server", "without"),
    [("https://api.invalid", None), ("https://api.invalid.", ":443"), ("https://", "api.invalid")],
    ids=["no exceptions", "an exception without a host", "a server without a host"],
)
def test_the_proxy_of_the_real_environment_is_used_where_no_exception_matches(server, without, monkeypatch):
    """Unlike a dict, os.environ accepts only strings as keys."""
    monkeypatch.setenv("HTTPS_PROXY", "proxy.invalid")
    for name in ("NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    if without:
        monkeypatch.setenv("NO_PROXY", without)
    assert proxy_of_environment(server, os.environ) == ("http://proxy.invalid", "HTTPS_PROXY")
