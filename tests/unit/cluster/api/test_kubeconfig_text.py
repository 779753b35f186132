"""A token of a kubeconfig is in no error, however it is mistyped; the line of the mistake is."""

import pytest

from cluster.api.kubeconfig import kubeconfig_access
from cluster.errors import CredentialsError

LOGIN = """current-context: c
clusters: [{name: c, cluster: {server: "https://198.18.0.1"}}]
contexts: [{name: c, context: {cluster: c, user: u}}]
users:
- name: u
  user:
    token: """


@pytest.mark.parametrize(
    "value",
    [
        "S3cret: x",
        "@S3cret",
        "`S3cret",
        "!S3cret",
        "!!S3cret",
        "!!bool S3cret",
        "!!int S3cret",
        "*S3cret",
        "%S3cret",
        "|S3cret",
        ">S3cret",
        "- S3cret",
        "? S3cret",
        "[S3cret",
        '"S3cret',
        '"S3cret" x',
        "'S3cret'x'",
        '"S3cret\\q"',
        "S3cret\x07",
    ],
)  # a table
def test_a_mistyped_token_is_not_shown(tmp_path, value):
    file = tmp_path / "config"
    file.write_text(f"{LOGIN}{value}\n")
    with pytest.raises(CredentialsError) as caught:
        kubeconfig_access([file])
    assert "s3cret" not in str(caught.value).lower()
    assert "in line 7" in str(caught.value) or str(caught.value).startswith(f"{file}: line 7: is not YAML: ")
    assert caught.value.__cause__ is None


def test_a_tab_behind_a_value_is_no_part_of_it(tmp_path):
    file = tmp_path / "config"
    file.write_text(f"{LOGIN}S3cret\t\n")
    token = kubeconfig_access([file]).token
    assert token is not None
    assert token.current() == "S3cret"


@pytest.mark.parametrize("value", ["!!bool S3cret", "!!timestamp S3cret", "!!int S3cret"])
def test_a_value_that_does_not_fit_its_tag_is_an_error(tmp_path, value):
    file = tmp_path / "config"
    file.write_text(f"{LOGIN}x\n- {{name: x, user: {{token: {value}}}}}\n")
    with pytest.raises(CredentialsError, match="is not YAML") as caught:
        kubeconfig_access([file])
    assert "S3cret" not in str(caught.value)


@pytest.mark.parametrize("user", ["{as:, token: S3cret}", "{token: S3cret, as:}", "{as-groups:[S3cret]}"])
def test_a_colon_without_a_blank_in_braces_gets_one_line_with_the_remedy(tmp_path, user):
    file = tmp_path / "config"
    file.write_text(f"{LOGIN}x\n- {{name: other, user: {user}}}\n")
    with pytest.raises(CredentialsError) as caught:
        kubeconfig_access([file])
    assert str(caught.value) == (
        f"{file}: line 8: is not YAML: "
        "between braces or brackets, a blank has to follow a key's colon, as in {a: , b: c}"
    )
