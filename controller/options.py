"""What a controller is started with."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerOptions:
    """Everything `vipring controller` was told by flags.

    `config_name` is the ConfigMap's name; its `namespace` is the pod's own (or the kubeconfig context's) if None.
    `kubeconfig` is a file, None for the service account or the usual places.
    `status_from` are the networks that may read /status beside the node itself; None means all.
    `lb_class` is the loadBalancerClass of the Services to serve, empty for those without one.
    `pod_name` is the name of this pod; if it is empty, the host name stands for it.
    `require_lease`: never work without the Lease, not even where the right to it is missing.
    """

    config_name: str = "config"
    http_host: str = ""
    http_port: int = 7472
    status_from: tuple[IPv4Network | IPv6Network, ...] | None = None
    namespace: str | None = None
    kubeconfig: str | None = None
    version: str = ""
    lb_class: str = ""
    pod_name: str = ""
    require_lease: bool = False
