"""Flags and environment of the resident processes (MetalLB's names, plus vipring's own).

Standard library only: the speaker checks its flags before it forks the responder, and nothing heavy may be
imported by then.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from announcer.layer2.gratuitous import FRAMES_PER_S, FRAMES_PER_S_ALLOWED
from announcer.layer2.periodic import INTERVAL_S_ALLOWED
from controller.options import ControllerOptions
from reporter.options import DEFAULT_SPEAKER_LABELS, ReporterOptions
from speaker.options import (
    ALWAYS,
    CORDON_FLAG,
    CORDON_VARIABLE,
    DEFAULT_GRACE_S,
    DEFAULT_HTTP_PORT,
    DEFAULT_KEY_OVERLAP_S,
    DEFAULT_RING_CONFIG,
    DEFAULT_RING_PORT,
    GRACE_ALLOWED_S,
    GRACE_FLAG,
    GRACE_VARIABLE,
    IDLE_CLIENTS_FLAG,
    IDLE_CLIENTS_VARIABLE,
    LOCAL_PREF_ALLOWED,
    METRICS_OFF,
    RELAY_MODES,
    RESET_FLAG,
    RESET_VARIABLE,
    SECRET_FILE,
    SpeakerOptions,
)
from vipring import __version__
from vipring.daemon.flagvalues import FlagError as FlagError  # noqa: PLC0414 - released under this name
from vipring.daemon.flagvalues import Network as Network  # noqa: PLC0414 - as well
from vipring.daemon.flagvalues import Source, check_address
from vipring.daemon.ringflags import HOW_TO_CREATE as HOW_TO_CREATE  # noqa: PLC0414 - as well
from vipring.daemon.ringflags import LANE, ring_missing, ring_options
from vipring.daemon.secureflags import TLS_FLAGS, SecureOptions, add_secure_flags, secure_options

ORDERS = ("current", "v0.9")
LOG_LEVELS: Final = {"all": 10, "debug": 10, "info": 20, "warn": 30, "error": 40, "none": 50}

# MetalLB's flags and variables for what vipring does not have: Go's profiler, webhooks, FRR.
_IDLE: Final = ("disable-epslices", "enable-pprof", "pprof-bind-address")
_IDLE_OF_SPEAKER: Final = ("bgp-debounce-timeout", "frrk8s-namespace", "frrk8s-secret-passthrough")
_IDLE_OF_CONTROLLER: Final = (
    "ml-secret-name",
    "deployment",
    "disable-cert-rotation",
    "cert-dir",
    "cert-service-name",
    "webhook-mode",
    "webhook-secret",
    "webhook-http2",
)
_IDLE_VARIABLES: Final = (
    "METALLB_BGP_TYPE",
    "METALLB_BGP_DEBOUNCE_TIMEOUT",
    "METALLB_DEPLOYMENT",
    "METALLB_ML_SECRET_NAME",
    "FRRK8S_NAMESPACE",
    "FRR_CONFIG_FILE",
    "FRR_RELOADER_PID_FILE",
    "FRR_LOGGING_LEVEL",
)


@dataclass(frozen=True, slots=True)
class ProcessOptions:
    """What concerns the process around a speaker, controller or reporter.

    `log_level` is a level of the module `logging`. `probe_port` is a second port for /healthz and /readyz, None for none.
    `without_effect` are the flags and variables of MetalLB that were given, and change nothing.
    `secure` is the HTTPS port for /metrics, None for none. `plain_metrics`: the HTTP port has /metrics too.
    """

    log_level: int = LOG_LEVELS["info"]
    probe_port: int | None = None
    without_effect: tuple[str, ...] = ()
    secure: SecureOptions | None = None
    plain_metrics: bool = True


def _parser(program: str, description: str, example: str) -> argparse.ArgumentParser:
    """A parser with the flags that speaker and controller have."""
    parser = _process_parser(program, description, example, namespace_of="the configuration")
    parser.add_argument("--config", metavar="NAME", help="name of the ConfigMap (default: config)")
    parser.add_argument(
        "--lb-class",
        metavar="CLASS",
        help="serve only Services with this loadBalancerClass (default: those without one)",
    )
    _without_effect(parser, *_IDLE)
    return parser


def _process_parser(
    program: str, description: str, example: str, *, namespace_of: str
) -> argparse.ArgumentParser:
    """A parser with the flags that all processes have."""
    parser = argparse.ArgumentParser(
        f"vipring {program}", description=description, epilog=example, exit_on_error=False, allow_abbrev=False
    )
    parser.add_argument(
        "--port",
        metavar="PORT",
        help=f"HTTP port of metrics, health and status ({DEFAULT_HTTP_PORT}); 0: that default, without metrics",
    )
    parser.add_argument("--host", metavar="ADDRESS", help="HTTP bind address (METALLB_HOST; default: all)")
    parser.add_argument(
        "--status-from",
        metavar="NETWORK,...",
        help="addresses and networks that may read /status beside the node itself (VIPRING_STATUS_FROM; default: all); "
        "`vipring members` comes from the API server",
    )
    parser.add_argument(
        "--namespace",
        metavar="NS",
        help=f"namespace of {namespace_of} (METALLB_NAMESPACE; default: the pod's own)",
    )
    parser.add_argument("--kubeconfig", metavar="FILE", help="run outside the cluster with this kubeconfig")
    parser.add_argument("--pod-name", metavar="NAME", help="name of this pod (METALLB_POD_NAME)")
    parser.add_argument("--log-level", metavar="LEVEL", nargs="?", help=f"{', '.join(LOG_LEVELS)} (info)")
    parser.add_argument(
        "--health-probe-port",
        metavar="PORT",
        help="a second port for /healthz and /readyz, of a speaker on 127.0.0.1 (default: none)",
    )
    add_secure_flags(parser)
    return parser


def _switch(parser: argparse.ArgumentParser, flag: str, text: str, values: str = "BOOL") -> None:
    """A flag that may stand alone, as Go's do."""
    parser.add_argument(flag, metavar=values, nargs="?", const="true", help=text)


def _without_effect(parser: argparse.ArgumentParser, *names: str) -> None:
    """MetalLB's arguments may be taken over as they are."""
    for name in names:
        _switch(parser, f"--{name}", "MetalLB's; without effect", "VALUE")


def speaker_parser() -> argparse.ArgumentParser:
    """The parser of `vipring speaker`; --help prints it."""
    parser = _parser(
        "speaker",
        "The DaemonSet process: member of the ring, announces the addresses this node owns.",
        "example: vipring speaker --port=7472 --config=config   (with METALLB_NODE_NAME and the METALLB_ML_* "
        "variables of manifests/vipring.yaml)",
    )
    parser.add_argument(
        "--node-name", metavar="NAME", help="Kubernetes node name (METALLB_NODE_NAME); mandatory"
    )
    parser.add_argument("--ml-bindaddr", metavar="ADDRESS", help="ring address (METALLB_ML_BIND_ADDR)")
    parser.add_argument(
        "--ml-bindport", metavar="PORT", help=f"ring port (METALLB_ML_BIND_PORT; {DEFAULT_RING_PORT})"
    )
    parser.add_argument(
        "--ml-labels", metavar="SELECTOR", help="labels of the speaker pods (METALLB_ML_LABELS)"
    )
    parser.add_argument(
        "--ml-namespace", metavar="NS", help="namespace of the speaker pods (METALLB_ML_NAMESPACE)"
    )
    parser.add_argument("--ml-secret-key", metavar="TEXT", help="ring secret (METALLB_ML_SECRET_KEY)")
    parser.add_argument(
        "--ml-secret-key-path",
        metavar="PATH",
        help=f"file with the ring secret, or directory holding {SECRET_FILE} (METALLB_ML_SECRET_KEY_PATH)",
    )
    parser.add_argument(
        "--ml-config",
        metavar="FILE",
        help=f"MetalLB's file of ring settings ({DEFAULT_RING_CONFIG}, where it exists)",
    )
    _switch(parser, "--ml-wan-config", "without that file: memberlist's settings for a WAN, not a LAN")
    parser.add_argument(
        "--ring-key-size", metavar="BYTES", help="size of the key that is tried first, 32 or 16 (32)"
    )
    parser.add_argument(
        "--fast-lane",
        metavar="on|off",
        help="find dead speakers in half a second (default: on, but off with --ml-wan-config=true)",
    )
    parser.add_argument(
        "--failure-detection",
        metavar="default|quick",
        help="quick finds a dead node in 0.15 s instead of 0.45 s; only for wired nodes that never pause for 0.06 s",
    )
    parser.add_argument(
        "--fast-lane-misses",
        metavar="N",
        help="unanswered questions in a row after which a silent speaker is given up "
        f"({LANE.misses}; 3 where nodes do not stall)",
    )
    parser.add_argument(
        "--fast-lane-pace",
        metavar="DURATION",
        help=f"time between two questions ({LANE.pace_s * 1000:g}ms; must exceed the round trip)",
    )
    parser.add_argument(
        "--fast-lane-agreement",
        metavar="N",
        help="speakers that must have asked a silent one themselves before it is given up, 1 to 3 "
        f"({LANE.agreement}; a lone survivor decides alone)",
    )
    parser.add_argument(
        "--ring-key-overlap",
        metavar="DURATION",
        help="how long two secrets count after the secret's file changed; speakers may read it half of that apart "
        f"({DEFAULT_KEY_OVERLAP_S / 60:g}m)",
    )
    parser.add_argument(
        "--order",
        metavar="ORDER",
        help="who owns an address: current (MetalLB 0.11 on) or v0.9 (default: as the speakers there do)",
    )
    _switch(
        parser,
        "--ignore-exclude-lb",
        "let nodes announce that carry the label node.kubernetes.io/exclude-from-external-load-balancers, "
        "as kubeadm's control-plane nodes do; where the ring comes from a MetalLB for which the label counts, only `always` does",
        "BOOL|always",
    )
    _switch(
        parser,
        f"--{CORDON_FLAG}",
        "move addresses off a cordoned node, as `kubectl drain` leaves it; applies once all speakers have it "
        f"({CORDON_VARIABLE}; false)",
    )
    parser.add_argument(
        "--gratuitous-rate",
        metavar="N",
        help="announcements a second at most by ARP, and as many by NDP, {} to {} ".format(
            *FRAMES_PER_S_ALLOWED
        )
        + f"({FRAMES_PER_S}; where many addresses come at once, a slow rate leaves out repeats)",
    )
    parser.add_argument(
        "--gratuitous-arp-interval",
        metavar="SECONDS",
        help="announce each address of this node again at this interval, by ARP or NDP (0: only when it moves)",
    )
    parser.add_argument(
        "--default-local-pref",
        metavar="N",
        help="LOCAL_PREF that iBGP peers get where an advertisement has no localPref (0, as in MetalLB's native mode; "
        "its FRR modes send 100)",
    )
    _switch(
        parser,
        "--ready-without-bgp",
        "become ready without any of the BGP sessions that other speakers have, so that a rolling update goes on",
    )
    _add_relay_flags(parser)
    parser.add_argument("--insecure-ring", action="store_true", help="run the ring without encryption")
    _without_effect(parser, *_IDLE_OF_SPEAKER)
    return parser


def _add_relay_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--relay",
        metavar="|".join(RELAY_MODES),
        help="keep TCP connections open when an address moves, and avoid the Pods of a dead node (VIPRING_RELAY; auto); "
        "on: stay unready where that is not possible; off: remove the relay's rules",
    )
    _switch(
        parser,
        f"--{RESET_FLAG}",
        "reset the connections from this node and its Pods to a dead node's API server, and to the Pods that the reporter "
        f"has marked there; needs the relay ({RESET_VARIABLE}; false)",
    )
    low, high = GRACE_ALLOWED_S
    parser.add_argument(
        f"--{GRACE_FLAG}",
        metavar="DURATION",
        help="how long open TCP connections wait for a node that does not answer before they are reset, counted from its "
        f"last answer; raise it for virtual machines with long pauses ({low:g}s to {high:g}s; {GRACE_VARIABLE}; "
        f"{DEFAULT_GRACE_S:g}s)",
    )
    _switch(
        parser,
        f"--{IDLE_CLIENTS_FLAG}",
        "after the grace period, also reset the idle connections that went through a dead node; for that, a neighbour's "
        f"kernel notes each client's address and port ({IDLE_CLIENTS_VARIABLE}; true)",
    )


def controller_parser() -> argparse.ArgumentParser:
    """The parser of `vipring controller`; --help prints it."""
    parser = _parser(
        "controller",
        "The Deployment process: gives every LoadBalancer Service its address.",
        "example: vipring controller --port=7472 --config=config",
    )
    _switch(
        parser,
        "--require-lease",
        "never work without the Lease, even where the right to it is missing; needed with more than one replica",
    )
    _without_effect(parser, *_IDLE_OF_CONTROLLER)
    return parser


def reporter_parser() -> argparse.ArgumentParser:
    """The parser of `vipring reporter`; --help prints it."""
    parser = _process_parser(
        "reporter",
        "The optional process that marks the Pods of a dead node as not ready, so that they leave all Services at once.",
        "example: vipring reporter --port=7472   (with METALLB_NODE_NAME and METALLB_POD_NAME, as in "
        "manifests/reporter.yaml)",
        namespace_of="this pod and the speakers",
    )
    parser.add_argument(
        "--node-name", metavar="NAME", help="Kubernetes node name (METALLB_NODE_NAME); mandatory"
    )
    parser.add_argument(
        "--speaker-labels",
        metavar="SELECTOR",
        help=f"labels of the speaker pods (METALLB_ML_LABELS; {DEFAULT_SPEAKER_LABELS})",
    )
    parser.add_argument(
        "--speaker-port", metavar="PORT", help=f"the speakers' HTTP port ({DEFAULT_HTTP_PORT})"
    )
    return parser


def _parse(parser: argparse.ArgumentParser, argv: Sequence[str]) -> argparse.Namespace:
    try:
        flags, unknown = parser.parse_known_args(list(argv))
    except argparse.ArgumentError as error:
        raise FlagError(f"{error} (see {parser.prog} --help)") from None
    if unknown:
        # Without its value, which may be the ring's secret.
        raise FlagError(f"{unknown[0].partition('=')[0]}: unknown flag (see {parser.prog} --help)")
    return flags


def parse_speaker(argv: Sequence[str], env: Mapping[str, str]) -> SpeakerOptions:
    """Options of a speaker. Raises FlagError; SystemExit 0 after --help."""
    flags = _parse(speaker_parser(), argv)
    source = Source(flags, env)
    node_name = _name(source, "node", "spec.nodeName")
    if not source.text("ml-namespace", "METALLB_ML_NAMESPACE")[0]:
        # MetalLB 0.13 dropped the flag: its ring is in the pod's namespace.
        flags.ml_namespace = _own_namespace(source)
    ignore = source.one_of("ignore-exclude-lb", "", ("true", "false", ALWAYS), "false")
    in_pod = bool(env.get("KUBERNETES_SERVICE_HOST")) and not (flags.kubeconfig or env.get("KUBECONFIG"))
    return SpeakerOptions(
        node_name=node_name,
        config_name=source.text("config", default="config")[0],
        http_host=_host(source),
        http_port=_http_port(source),
        status_from=source.networks("status-from", "VIPRING_STATUS_FROM"),
        ring=ring_options(source, insecure=bool(flags.insecure_ring), in_pod=in_pod),
        ring_missing=ring_missing(source),
        order=source.one_of("order", "", ORDERS, "") if flags.order is not None else "",
        ignore_exclude_lb=ignore != "false",
        always_ignore_exclude_lb=ignore == ALWAYS,
        gratuitous_per_s=source.number("gratuitous-rate", FRAMES_PER_S, FRAMES_PER_S_ALLOWED),
        gratuitous_interval_s=source.number("gratuitous-arp-interval", 0, INTERVAL_S_ALLOWED),
        namespace=source.text("namespace", "METALLB_NAMESPACE")[0] or None,
        lb_class=source.text("lb-class")[0],
        pod_name=source.text("pod-name", "METALLB_POD_NAME")[0],
        kubeconfig=source.text("kubeconfig")[0] or None,
        default_local_pref=source.number("default-local-pref", 0, LOCAL_PREF_ALLOWED),
        ready_without_bgp=source.switch("ready-without-bgp"),
        relay=source.one_of("relay", "VIPRING_RELAY", RELAY_MODES, "auto"),
        cordon_is_maintenance=source.switch(CORDON_FLAG, CORDON_VARIABLE),
        reset_connections=source.switch(RESET_FLAG, RESET_VARIABLE),
        connection_grace_s=source.duration(GRACE_FLAG, DEFAULT_GRACE_S, GRACE_ALLOWED_S, GRACE_VARIABLE),
        reset_idle_clients=source.switch(IDLE_CLIENTS_FLAG, IDLE_CLIENTS_VARIABLE, default=True),
        version=__version__,
    )


def parse_controller(argv: Sequence[str], env: Mapping[str, str]) -> ControllerOptions:
    """Options of a controller. Raises FlagError; SystemExit 0 after --help."""
    source = Source(_parse(controller_parser(), argv), env)
    return ControllerOptions(
        config_name=source.text("config", default="config")[0],
        http_host=_host(source),
        http_port=_http_port(source),
        status_from=source.networks("status-from", "VIPRING_STATUS_FROM"),
        namespace=source.text("namespace", "METALLB_NAMESPACE")[0] or None,
        lb_class=source.text("lb-class")[0],
        pod_name=source.text("pod-name", "METALLB_POD_NAME")[0],
        kubeconfig=source.text("kubeconfig")[0] or None,
        require_lease=source.switch("require-lease"),
        version=__version__,
    )


def parse_reporter(argv: Sequence[str], env: Mapping[str, str]) -> ReporterOptions:
    """Options of a reporter. Raises FlagError; SystemExit 0 after --help."""
    source = Source(_parse(reporter_parser(), argv), env)
    labels, _ = source.text("speaker-labels", "METALLB_ML_LABELS")
    return ReporterOptions(
        node_name=_name(source, "node", "spec.nodeName"),
        pod_name=_name(source, "pod", "metadata.name"),
        speaker_labels=labels or DEFAULT_SPEAKER_LABELS,
        speaker_port=source.port("speaker-port", "", DEFAULT_HTTP_PORT),
        http_host=_host(source),
        http_port=_http_port(source),
        status_from=source.networks("status-from", "VIPRING_STATUS_FROM"),
        namespace=source.text("namespace", "METALLB_NAMESPACE")[0] or None,
        kubeconfig=source.text("kubeconfig")[0] or None,
        version=__version__,
    )


def _name(source: Source, kind: str, field: str) -> str:
    """The mandatory name of this process's node or pod."""
    variable = {"node": "METALLB_NODE_NAME", "pod": "METALLB_POD_NAME"}[kind]
    name, _ = source.text(f"{kind}-name", variable)
    if not name:
        raise FlagError(f"no {kind} name: give --{kind}-name or {variable} (in a pod: {field})", status=1)
    return name


def parse_process(
    parser: argparse.ArgumentParser, argv: Sequence[str], env: Mapping[str, str]
) -> ProcessOptions:
    """Options of any process, by its parser. Raises FlagError."""
    flags = _parse(parser, argv)
    given = {name.replace("_", "-") for name, value in vars(flags).items() if value is not None}
    source = Source(flags, env)
    secure = secure_options(source, _host(source))
    unused = (*_IDLE, *(TLS_FLAGS if secure is None else ()), *_IDLE_OF_SPEAKER, *_IDLE_OF_CONTROLLER)
    idle = [f"--{name}" for name in unused if name in given]
    if flags.log_level and flags.log_level not in LOG_LEVELS:
        # The first release started with any value.
        idle.append(f"--log-level={flags.log_level} (allowed: {', '.join(LOG_LEVELS)})")
    probes = flags.health_probe_port not in (None, "0")
    plain = source.one_of("plain-metrics", "", ("true", "false"), "true")
    return ProcessOptions(
        log_level=LOG_LEVELS.get(flags.log_level, LOG_LEVELS["info"]),
        probe_port=source.port("health-probe-port", "", 0) if probes else None,
        without_effect=(*idle, *(name for name in _IDLE_VARIABLES if env.get(name))),
        secure=secure,
        plain_metrics=plain == "true" and flags.port != METRICS_OFF,
    )


def _http_port(source: Source) -> int:
    """Probes and `vipring status` need this port even without metrics."""
    if source.text("port")[0] == METRICS_OFF:
        return DEFAULT_HTTP_PORT
    return source.port("port", "", DEFAULT_HTTP_PORT)


def _own_namespace(source: Source) -> str:
    """Empty outside of a pod, unless it is given."""
    from cluster.api.credentials import SERVICE_ACCOUNT_DIR

    given, _ = source.text("namespace", "METALLB_NAMESPACE")
    with suppress(OSError):
        return given or (SERVICE_ACCOUNT_DIR / "namespace").read_text(encoding="utf-8").strip()
    return ""


def _host(source: Source) -> str:
    value, name = source.text("host", "METALLB_HOST")
    if value:
        check_address(value, name)
    return value
