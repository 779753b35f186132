"""The speaker's options. Imports nothing heavy, so that the forked responder stays small."""

from __future__ import annotations

from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path

from announcer.layer2.gratuitous import FRAMES_PER_S
from gossip.fastconfig import FastLaneConfig

DEFAULT_RING_PORT = 7946
DEFAULT_HTTP_PORT = 7472
METRICS_OFF = "0"
"""The value of --port with which MetalLB serves no metrics."""
DEFAULT_KEY_OVERLAP_S = 600.0
DEFAULT_RING_CONFIG = "/etc/metallb/memberlist/config.json"
ALWAYS = "always"
"""The value of `--ignore-exclude-lb` that does not give way to the MetalLB that is found (speaker/ring/compatibility.py)."""
CORDON_FLAG = "cordon-is-maintenance"
CORDON_VARIABLE = "VIPRING_CORDON_IS_MAINTENANCE"
RESET_FLAG = "reset-connections"
RESET_VARIABLE = "VIPRING_RESET_CONNECTIONS"
GRACE_FLAG = "connection-grace-period"
GRACE_VARIABLE = "VIPRING_CONNECTION_GRACE_PERIOD"
DEFAULT_GRACE_S = 5.0
"""With a lower value, a pause resets connections that would have survived it.
With a much higher one, the reset misses TCP's fifth retransmission, which comes after 6.2 s."""
GRACE_ALLOWED_S = (3.0, 30.0)
IDLE_CLIENTS_FLAG = "reset-idle-clients"
IDLE_CLIENTS_VARIABLE = "VIPRING_RESET_IDLE_CLIENTS"
RELAY_MODES = ("auto", "on", "off")
LOCAL_PREF_ALLOWED = (0, 2**32 - 1)
MAX_SECRET_BYTES = 64 * 1024
SECRET_FILE = "secretkey"  # noqa: S105  (a file name: the key of the Secret that the pod mounts)


def secret_file(path: Path) -> Path:
    """The file itself, or the one in the directory that a Secret is mounted at."""
    return path / SECRET_FILE if path.is_dir() else path


@dataclass(frozen=True, slots=True, kw_only=True)
class RingOptions:
    """The speaker's place in the ring.

    `secret` is the text of the memberlist secret as it is stored, never trimmed (MetalLB takes it as it is,
    line breaks included); None makes a ring without encryption. `key_size` is the size of the key
    that is tried first. `secret_path` is the file or directory that the secret came from, which
    is read again while the speaker runs; when it changes, both secrets count for `key_overlap_s`.

    `config_path` is MetalLB's file of the ring's settings, which must exist where `config_wanted`; without it `wan`
    picks memberlist's profile. `fast_lane` finds dead members among ours in well under a second; None turns it off.
    `in_pod`: the speaker runs in a Pod, which `labels` must select in `namespace`.
    """

    bind_address: str
    labels: str
    namespace: str
    port: int = DEFAULT_RING_PORT
    secret: bytes | None = field(default=None, repr=False)
    key_size: int = 32
    secret_path: str | None = None
    key_overlap_s: float = DEFAULT_KEY_OVERLAP_S
    config_path: str = DEFAULT_RING_CONFIG
    config_wanted: bool = False
    wan: bool = False
    fast_lane: FastLaneConfig | None = field(default_factory=FastLaneConfig)
    in_pod: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class SpeakerOptions:
    """Everything `vipring speaker` was told by flags and environment.

    `ring` is None where bind address, labels and namespace are not all given: as with MetalLB the ring is
    then off and every known node counts as running a speaker. `ring_missing` says which of them are not, as
    their variables and flags are called. `ignore_exclude_lb` lets nodes own addresses that carry the label
    `node.kubernetes.io/exclude-from-external-load-balancers`. `gratuitous_per_s` is how many gratuitous frames a
    second leave at most.
    `order` is current or v0.9 where the flag says so; empty, the speaker pods and the ring decide (speaker/ring/compatibility.py).
    `status_from` are the networks that may read /status beside the node itself; None means all.
    `lb_class` is the `loadBalancerClass` of the Services that are announced. `pod_name` is the speaker's own pod, empty if unknown.
    `default_local_pref` is the LOCAL_PREF of advertisements that have none. `ready_without_bgp` makes a new speaker ready although it
    has none of the BGP sessions that other speakers have. `relay` is one of RELAY_MODES (docs/relay.md).
    `cordon_is_maintenance`: a cordoned node is in maintenance, once every speaker of the ring has this option.
    `reset_connections`: connections to a dead node's API server and marked Pods are reset.
    """

    node_name: str
    config_name: str = "config"
    http_host: str = ""
    http_port: int = DEFAULT_HTTP_PORT
    status_from: tuple[IPv4Network | IPv6Network, ...] | None = None
    ring: RingOptions | None = None
    ring_missing: tuple[str, ...] = ()
    order: str = ""
    ignore_exclude_lb: bool = False
    always_ignore_exclude_lb: bool = False
    gratuitous_per_s: int = FRAMES_PER_S
    namespace: str | None = None
    kubeconfig: str | None = None
    version: str = ""
    lb_class: str = ""
    pod_name: str = ""
    default_local_pref: int = 0
    ready_without_bgp: bool = False
    relay: str = "auto"
    cordon_is_maintenance: bool = False
    excluded_interfaces: tuple[str, ...] = ()
    """The regular expressions of the ConfigMap `metallb-excludel2`. The relay expects no clients on those interfaces."""
    reset_connections: bool = False
    gratuitous_interval_s: int = 0
    """How often each owned address is announced again; 0 for never."""
    connection_grace_s: float = DEFAULT_GRACE_S
    """How long open TCP connections wait for a silent node, counted from its last answer."""
    reset_idle_clients: bool = True
    """Whether a neighbour notes this node's clients, so that the idle ones get a reset after its death."""

    @property
    def resets(self) -> bool:
        """Whether connections beyond LoadBalancers are reset. That needs the relay."""
        return self.reset_connections and self.relay != "off"
