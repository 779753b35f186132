"""The reporter's command-line options."""

from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network
from typing import Final

DEFAULT_SPEAKER_LABELS: Final = "app=metallb,component=speaker"


@dataclass(frozen=True, slots=True, kw_only=True)
class ReporterOptions:
    """The flags of `vipring reporter`.

    `namespace` is where the reporter and the speakers run; None means the Pod's own. `speaker_labels` selects the
    speakers' Pods. `status_from` are the networks that may read /status; None means all.
    """

    node_name: str
    pod_name: str
    speaker_labels: str = DEFAULT_SPEAKER_LABELS
    speaker_port: int = 7472
    http_host: str = ""
    http_port: int = 7472
    status_from: tuple[IPv4Network | IPv6Network, ...] | None = None
    namespace: str | None = None
    kubeconfig: str | None = None
    version: str = ""
