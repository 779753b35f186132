"""The text of files for `vipring plan`, and the plan that comes of it."""

from election.order import Order
from vipring.plan.objectfiles import load
from vipring.plan.planner import PlanResult, plan

CONFIG = """
kind: ConfigMap
metadata: {{name: config, namespace: {namespace}}}
data:
  config: |
    address-pools:
    - name: default
      protocol: layer2
      addresses: [10.20.30.1-10.20.30.2]
    - name: routed
      protocol: bgp
      auto-assign: false
      addresses: [198.18.5.0/24]
"""
NODES = "---\n".join(f"kind: Node\nmetadata: {{name: node-{letter}}}\n" for letter in "abc")


def service(name: str, rest: str = "", *nodes: str) -> str:
    """A Service, and an EndpointSlice with a ready endpoint on each of `nodes`."""
    endpoints = ", ".join(f"{{nodeName: {node}, conditions: {{ready: true}}}}" for node in nodes)
    text = (
        f"kind: Service\nmetadata: {{name: {name}, namespace: default}}\nspec: {{type: LoadBalancer{rest}}}\n"
    )
    if nodes:
        text += f"""---
kind: EndpointSlice
metadata: {{name: {name}-1, namespace: default, labels: {{kubernetes.io/service-name: {name}}}}}
endpoints: [{endpoints}]
"""
    return text


def run(
    *texts: str,
    members: list[str] | None = None,
    order: Order = Order.CURRENT,
    config: str = CONFIG.format(namespace="metallb-system"),
) -> PlanResult:
    return plan(load([("x", "\n---\n".join([config, NODES, *texts]))]), members, order)


def read(text: str, **options: object) -> PlanResult:
    return plan(load([("x.yaml", text)]), **options)


def config(text: str, name: str = "config", namespace: str = "metallb-system") -> str:
    body = "".join(f"    {line}\n" for line in text.strip().splitlines())
    return f"kind: ConfigMap\nmetadata: {{name: {name}, namespace: {namespace}}}\ndata:\n  config: |\n{body}---\n"


LAN = "address-pools:\n- {name: lan, protocol: layer2, addresses: [198.18.1.10-198.18.1.20, 198.18.2.0/24]}"
