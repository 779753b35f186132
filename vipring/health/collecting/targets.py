"""Reads the Pods and NetworkPolicies behind the Services whose test connections failed. It sends only GET requests."""

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from cluster.api.client import ApiClient
from vipring.health.collecting.inspector import run_reads
from vipring.health.inspection import Connection, Target
from vipring.health.snapshot import ServiceFacts, Snapshot
from vipring.kube.apitypes import ServingPod
from vipring.kube.networkpolicy import Isolation, NetworkPolicy, isolation
from vipring.kube.objects import Ref

MOST_SERVICES: Final = 100
"""For how many failed Services the Pods are read. Where more fail, they probably share a cause outside their Pods."""
MOST_PODS: Final = 50
"""How many of a Service's Pods are read."""
_POLICIES: Final = "/apis/networking.k8s.io/v1/namespaces/{}/networkpolicies"


async def with_targets(
    client: ApiClient, snapshot: Snapshot, connections: Sequence[Connection]
) -> tuple[Connection, ...]:
    """Return the connections, with a `target` for the failed ones.

    A read that fails or is refused only leaves the target or its policies unknown, and is not reported.
    """
    failed = {connection.service for connection in connections if connection.outcome != "connected"}
    services = [service for service in snapshot.services if service.key in failed and service.selector][
        :MOST_SERVICES
    ]
    pods: dict[str, Sequence[ServingPod]] = {}
    policies: dict[str, Sequence[NetworkPolicy]] = {}

    async def read_pods(service: ServiceFacts) -> None:
        page = await client.list_page(
            Ref("Pod", _namespace(service)).path,
            ServingPod,
            label_selector=",".join(f"{key}={value}" for key, value in service.selector.items()),
            field_selector="status.phase=Running",
            limit=MOST_PODS,
        )
        pods[service.key] = page.items

    async def read_policies(namespace: str) -> None:
        policies[namespace], _ = await client.list(_POLICIES.format(namespace), NetworkPolicy)

    reads = {service.key: partial(read_pods, service) for service in services}
    reads |= {namespace: partial(read_policies, namespace) for namespace in map(_namespace, services)}
    await run_reads({**reads})
    targets = {
        service.key: target_of(service, pods[service.key], policies.get(_namespace(service)))
        for service in services
        if pods.get(service.key)
    }
    return tuple(
        connection
        if connection.outcome == "connected"
        else replace(connection, target=targets.get(connection.service))
        for connection in connections
    )


def target_of(
    service: ServiceFacts, pods: Sequence[ServingPod], policies: Sequence[NetworkPolicy] | None
) -> Target:
    """Describe where the first TCP port of a Service leads.

    `pods` must not be empty, and `policies` is None if unread.
    """
    tested = next(port for port in service.ports if port.protocol == "TCP")
    wanted = tested.target_port or tested.port
    declared = {port.container_port: port.name for pod in pods for port in pod.tcp_ports}
    names = {port.name: port.container_port for pod in pods for port in pod.tcp_ports if port.name}
    port = names.get(wanted, 0) if isinstance(wanted, str) else wanted
    isolations = [isolation(policies or (), pod.metadata.labels, port, names) for pod in pods]
    closed = next((isolation for isolation in isolations if isolation.policies), Isolation())
    return Target(
        pod=pods[0].metadata.name,
        port=port,
        declared=tuple(sorted(declared.items())),
        policies=None if policies is None else closed.policies,
        admitted=closed.admitted,
        excepted=closed.excepted,
        partly_isolated=len({bool(isolation.policies) for isolation in isolations}) > 1,
    )


def _namespace(service: ServiceFacts) -> str:
    return service.key.partition("/")[0]
