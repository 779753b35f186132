"""Queries a Prometheus that runs in a lab."""

import json

from chaos.lab.network.switch import SWITCH
from tests.lab.support.services import wait

PATIENCE_S = 90
LISTEN = "127.0.0.1:9090"
"""In the namespace of the lab's switch."""


async def ask(lab, path, **params):
    """The data of an answer of Prometheus's API; None while it does not listen."""
    fields = [word for name, value in params.items() for word in ("--data-urlencode", f"{name}={value}")]
    url = f"http://{LISTEN}/api/v1/{path}"
    code, text = await lab.run(SWITCH, ["curl", "-sG", "--noproxy", "*", *fields, url])
    if code or not text.startswith("{"):
        return None
    answer = json.loads(text)
    assert answer["status"] == "success", (params, answer)
    return answer["data"]


async def query(lab, expr):
    return ((await ask(lab, "query", query=expr)) or {}).get("result", [])


async def until(lab, expr):
    return await wait(lab, lambda: query(lab, expr), PATIENCE_S, expr)


def relabel_configs(endpoint):
    """The `relabelings` of a monitor's endpoint, as the Prometheus Operator writes them for Prometheus."""
    names = {"sourceLabels": "source_labels", "targetLabel": "target_label"}
    return [{names.get(key, key): value for key, value in rule.items()} for rule in endpoint["relabelings"]]
