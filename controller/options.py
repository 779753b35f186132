"""The controller's start-up options."""

from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerOptions:
    """The values of the flags of `vipring controller`.

    `config_name` is the ConfigMap's name. If `namespace` is None, that of the Pod or of the kubeconfig context is
    used.
    `kubeconfig` is a file path. None selects the service account or the default locations.
    `status_from` are the networks that may read /status besides the node itself. None allows all.
    `lb_class` is the loadBalancerClass of the Services to serve, empty for those without one.
    `pod_name` is the name of this Pod, and defaults to the host name.
    With `require_lease`, the controller never allocates without the Lease, even if RBAC forbids access to it.
    `api_service` names the Service of the API servers' address, whose EndpointSlice the leader keeps. Empty for none.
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
    api_service: str = ""
