"""What the manual tells everybody to paste (docs/internals/commands.md#advice)."""

import re

import pytest
import yaml

from tests.unit.pages import section

K3S = "docs/reference/platforms.md#k3s"
TRAEFIK = "docs/reference/ingress.md#traefik"


def blocks(page: str) -> list[str]:
    return re.findall(r"^```\w*\n(.*?)^```", section(page), re.DOTALL | re.MULTILINE)


def values(page: str, word: str) -> dict:
    (text,) = (each for each in blocks(page) if word in each)
    return yaml.safe_load(text)


@pytest.mark.parametrize(
    "page",
    ["docs/guide/websites.md", "docs/reference/ingress.md", K3S],
)
def test_no_step_changes_a_policy_or_spreads(page: str) -> None:
    assert not re.findall(r"externalTrafficPolicy|vipring\.io/spread", "".join(blocks(page)))


def test_k3s_gets_traefiks_settings_in_a_form_for_both_charts() -> None:
    config = values(K3S, "HelmChartConfig")["spec"]
    assert config["failurePolicy"] == "retry"
    assert yaml.safe_load(config["valuesContent"]) == values(TRAEFIK, "replicas")
    bundled, own = (values(page, "retry@file") for page in (K3S, TRAEFIK))
    assert "providers" not in bundled
    assert bundled["ports"] == own["ports"]
    assert set(own["additionalArguments"]) < set(bundled["additionalArguments"])
    (config_map,) = bundled["extraObjects"]
    assert yaml.safe_load(config_map["data"]["retry.yaml"]) == own["providers"]["file"]["content"]
