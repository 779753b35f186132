"""Half an hour of a cluster's metrics for each case, and the alerts that it must raise. No other alert may fire."""

from typing import NamedTuple

STEP_S = 30
END_MIN = 30
PEER = "198.18.0.1:179"
NODES = tuple(f"n{number:02}" for number in range(1, 13))
ALL = (*NODES, "c1", "c2")
VIP = 'service="default/web",ip="198.18.1.0"'
LOADED = "metallb_k8s_client_config_loaded_bool"
STALE = "metallb_k8s_client_config_stale_bool"
BGP, BFD = (f'metallb_{name}_session_up{{peer="{PEER}"}}' for name in ("bgp", "bfd"))
IN_USE = 'metallb_allocator_addresses_in_use_total{pool="lan"}'
READY = "vipring_speaker_ready"
LEADS = "vipring_controller_at_work"
API = "vipring_api_connected"
MISSES = "vipring_speakers_not_reached"
LINKS = "vipring_links_not_proven"
DEAD, PLANNED = (f'vipring_moves_total{{cause="{cause}"}}' for cause in ("nodeDead", "speakerLeft"))
NO_POLICY, NO_SPEAKERS, UNPUBLISHED = (
    f'vipring_reporter_obstacle{{code="{code}"}}' for code in ("policy", "noSpeakers", "cannotPublish")
)
CONFLICT = f"vipring_address_conflict{{{VIP}}}"
NO_NODE, NO_POD = (
    f'vipring_service_unannounced{{{VIP},reason="{reason}"}}' for reason in ("noCandidate", "noReadyEndpoint")
)

SPEAKER = {
    **dict.fromkeys(("up", READY, LOADED, API, BGP, BFD, "vipring_ring_enabled"), 1),
    **dict.fromkeys((STALE, MISSES, LINKS, DEAD, PLANNED, "vipring_relay_unavailable"), 0),
    "vipring_kube_proxy_rules_lost": 0,
    'vipring_members{state="alive"}': len(NODES),
}
LEADER = {
    **dict.fromkeys(("up", LEADS, LOADED), 1),
    **dict.fromkeys((STALE, "vipring_services_pending"), 0),
    IN_USE: 10,
    'metallb_allocator_addresses_total{pool="lan"}': 100,
}
STANDBY = {"up": 1, LEADS: 0}
REPORTER = {"up": 1, NO_POLICY: 0, NO_SPEAKERS: 0, UNPUBLISHED: 0}
HEALTHY = {**dict.fromkeys(NODES, SPEAKER), "c1": LEADER, "c2": STANDBY, "r1": REPORTER, "r2": REPORTER}
STARTING = {**dict.fromkeys((READY, LOADED, API, BGP, BFD), 0), MISSES: 1, LINKS: 1}
DOWN = {"up": 0}
GONE = {"up": None}
NODE_INFO = 'kube_node_info{node="%s"}'
LISTED = {NODE_INFO % node: 1 for node in ("n01", "n04")}


class Change(NamedTuple):
    """These targets have these values from one minute until another. `up: 0` ends their other series, and None all."""

    targets: tuple[str, ...]
    values: dict[str, int | None]
    start: float = 5
    end: float = END_MIN + 1


class Case(NamedTuple):
    """`fires` has each alert's own labels and description at the end. `quiet` names alerts that it comes close to."""

    changes: list[Change]
    fires: dict[str, tuple[dict[str, str], str]] = {}  # noqa: RUF012  (only read)
    quiet: tuple[str, ...] = ()


def usage(percent, *levels):
    text = f"The pool lan is {percent}% full. Add addresses before it runs out."
    return {f"MetalLBAddressPoolUsage{level}Percent": ({"pool": "lan"}, text) for level in levels}


def rolling_update(starting):
    """At every scrape for twelve minutes, some speaker is starting. Its neighbour takes its addresses."""
    for number, node in enumerate(NODES):
        start = 2 + number
        yield Change((node,), DOWN, start - 0.5, start)
        yield Change((node,), starting, start, start + 1)
        yield Change(("n01",), {PLANNED: number + 1}, start)
    yield Change(("c1", "c2"), DOWN, 2, 3)


CASES = {
    "a healthy cluster": Case([], quiet=("MetalLBAddressPoolUsage75Percent", "VipringNoSpeakers")),
    "a rolling update": Case(
        list(rolling_update(STARTING)),
        quiet=(
            "MetalLBConfigNotLoaded",
            "MetalLBBGPSessionDown",
            "VipringAddressFlapping",
            "VipringApiServerUnreachable",
            "VipringLinkCheckFailed",
            "VipringNoLeader",
            "VipringSpeakerUnreachable",
        ),
    ),
    "a rolling update in which speakers wait for BFD": Case(
        list(rolling_update({READY: 0, BFD: 0})), quiet=("VipringSpeakerNotReady", "VipringBfdDown")
    ),
    "a failover of many addresses, and the node's return": Case(
        [
            Change(("n01", "c1"), DOWN, 5, 13),
            Change(("n01",), STARTING, 13, 14),
            Change(("c1",), dict.fromkeys(LEADER) | STANDBY, 13),
            Change(("c2",), LEADER, 5.5),
            Change(NODES[1:], {DEAD: 200, MISSES: 1}, 5, 6),
            Change(NODES[1:], {DEAD: 400}, 5.5),
            Change(("n02",), {NO_NODE: 1}, 5, 6),
        ],
        quiet=("VipringSpeakerAbsent", "VipringAddressFlapping", "VipringServiceNotAnnounced"),
    ),
    "mistakes that are corrected at once": Case(
        [
            Change(ALL[:-1], {STALE: 1}, 5, 6),
            Change(("c1",), {"vipring_services_pending": 1}, 5, 9),
            Change(("n01",), {CONFLICT: 1}, 5, 5.5),
            Change(("n01",), {NO_POD: 1, "vipring_ring_enabled": 0, "vipring_relay_unavailable": 1}, 5, 9),
            Change(("n02",), {"vipring_kube_proxy_rules_lost": 1}, 5, 5.5),
            Change(NODES, {BFD: 0}, 5, 6.5),
        ],
        quiet=(
            "MetalLBStaleConfig",
            "VipringAddressConflict",
            "VipringBfdDown",
            "VipringKubeProxyRulesLost",
            "VipringNoEndpoints",
            "VipringRelayUnavailable",
            "VipringRingOff",
            "VipringServicePending",
        ),
    ),
    "a refused configuration": Case(
        [Change(ALL[:-1], {STALE: 1})],
        {
            "MetalLBStaleConfig": (
                {},
                "Pods that do not use the stored configuration: 13. `vipring plan --live` shows why.",
            )
        },
    ),
    "no configuration": Case(
        [Change(NODES, {LOADED: 0, READY: 0})],
        {
            "MetalLBConfigNotLoaded": (
                {},
                "Pods without a valid configuration: 12. `vipring plan --live` shows why.",
            )
        },
        quiet=("VipringSpeakerNotReady",),
    ),
    "a pool at 85%": Case(
        [Change(("c1",), {IN_USE: 85})], usage(85, 75), quiet=("MetalLBAddressPoolUsage85Percent",)
    ),
    "a pool at 95%": Case(
        [Change(("c1",), {IN_USE: 95})],
        usage(95, 75, 85),
        quiet=("MetalLBAddressPoolUsage95Percent", "MetalLBAddressPoolExhausted"),
    ),
    "a full pool": Case(
        [Change(("c1",), {IN_USE: 100})],
        {
            **usage(100, 75, 85, 95),
            "MetalLBAddressPoolExhausted": (
                {"pool": "lan"},
                "All 100 addresses of the pool lan are in use. New Services get none from it.",
            ),
        },
    ),
    "sessions are down": Case(
        [Change(("n02", "n07"), {BGP: 0, BFD: 0})],
        {
            "MetalLBBGPSessionDown": (
                {"peer": PEER},
                "Speakers without a session: 2, including n02 n07 (`vipring peers` shows why).",
            )
        },
        quiet=("VipringBfdDown",),
    ),
    "only BFD is down": Case(
        [Change(("n03",), {BFD: 0})],
        {
            "VipringBfdDown": (
                {"peer": PEER},
                "Speakers without BFD: 1, including n03 (`vipring peers` has the states).",
            )
        },
    ),
    "no node may announce, and the reporting speaker changes": Case(
        [Change(("n01",), {NO_NODE: 1}, 5, 29.5), Change(("n02",), {NO_NODE: 1}, 29.5)],
        {
            "VipringServiceNotAnnounced": (
                {"service": "default/web", "ip": "198.18.1.0", "reason": "noCandidate"},
                "The reason is noCandidate. `vipring explain default/web` has the details.",
            )
        },
    ),
    "a Service without Pods": Case(
        [Change(("n01",), {NO_POD: 1})],
        {
            "VipringNoEndpoints": (
                {"service": "default/web"},
                "Check the selector and the Pods of default/web.",
            )
        },
        quiet=("VipringServiceNotAnnounced",),
    ),
    "another machine answers": Case(
        [Change(("n01",), {CONFLICT: 1})],
        {
            "VipringAddressConflict": (
                {"ip": "198.18.1.0"},
                "Clients may reach the wrong machine. `vipring explain 198.18.1.0` shows its MAC.",
            )
        },
    ),
    "three failovers": Case(
        [Change(NODES[1:], {DEAD: count}, 16 + 4 * count) for count in (1, 2, 3)],
        {
            "VipringAddressFlapping": (
                {},
                "One node took addresses over 3 times in 15 minutes. `vipring timeline` shows why.",
            )
        },
    ),
    "Services wait": Case(
        [Change(("c1",), {"vipring_services_pending": 2})],
        {"VipringServicePending": ({}, "Services without an address: 2. `vipring status` shows why.")},
    ),
    **{
        name: Case(
            [Change(("c1", "c2"), values)],
            {
                "VipringNoLeader": (
                    {"namespace": ""},
                    "Existing addresses keep working, but new Services get none.",
                )
            },
            quiet=("VipringSpeakerAbsent",),
        )
        for name, values in (("both controllers are gone", DOWN), ("both controllers stand by", STANDBY))
    },
    "no speaker answers": Case(
        [Change(NODES, DOWN)],
        {
            "VipringNoSpeakers": (
                {"namespace": ""},
                "No address may be announced, and the other alerts on speakers cannot fire. Run `vipring status`.",
            )
        },
        quiet=("VipringSpeakerAbsent",),
    ),
    **{
        name: Case(
            changes,
            {
                "VipringSpeakerAbsent": (
                    {"node": "n04"},
                    "The node is down, its speaker is down or gone, or Prometheus cannot reach it. "
                    "Run `vipring status`.",
                )
            },
        )
        for name, changes in {
            "a node stays down": [Change(("n04",), DOWN)],
            "a speaker's Pod is gone": [Change(("n04",), GONE)],
            "a speaker's Pod is gone, and its Node is not": [
                Change(("n04",), GONE),
                Change(("c2",), LISTED, 0),
            ],
            "kube-state-metrics ends with the node": [Change(("n04",), GONE), Change(("c2",), LISTED, 0, 5)],
        }.items()
    },
    "a Node is deleted": Case(
        [Change(("n04",), GONE), Change(("c2",), LISTED, 0, 6), Change(("c2",), {NODE_INFO % "n01": 1})],
        quiet=("VipringSpeakerAbsent",),
    ),
    "a speaker stays unready": Case(
        [Change(("n05",), {READY: 0})],
        {"VipringSpeakerNotReady": ({}, "Unready speakers: 1, including n05 (`vipring status` shows why).")},
    ),
    "the ring's port is closed on one node": Case(
        [Change(NODES, {MISSES: 1}), Change(("n06",), {MISSES: 11})],
        {
            "VipringSpeakerUnreachable": (
                {},
                "Speakers that miss another: 12. `vipring doctor` names the node at fault.",
            )
        },
    ),
    "the ring is off": Case(
        [Change(NODES, {"vipring_ring_enabled": 0})],
        {"VipringRingOff": ({}, "Speakers without the ring: 12. `vipring doctor` shows what to set.")},
    ),
    "a cut link": Case(
        [Change(("n08",), {LINKS: 2, READY: 0})],
        {
            "VipringLinkCheckFailed": (
                {},
                "Nodes with a failed link: 1, including n08 (`vipring status` names the interface).",
            )
        },
        quiet=("VipringSpeakerNotReady",),
    ),
    "nodes lose the API server": Case(
        [Change(NODES[:3], {API: 0})],
        {
            "VipringApiServerUnreachable": (
                {},
                "Disconnected speakers: 3, including n01 n02 n03 (their logs have the error).",
            )
        },
    ),
    "a firewall's reload deletes kube-proxy's rules": Case(
        [Change(("n09",), {"vipring_kube_proxy_rules_lost": 1})],
        {
            "VipringKubeProxyRulesLost": (
                {},
                "Nodes without the rules: 1, including n09 (restart kube-proxy there).",
            )
        },
    ),
    "a kernel lacks what the relay needs": Case(
        [Change(("n09",), {"vipring_relay_unavailable": 1})],
        {
            "VipringRelayUnavailable": (
                {},
                "Nodes without the relay: 1, including n09 (`vipring doctor` shows why).",
            )
        },
    ),
    "the reporters' policy is deleted": Case(
        [Change(("r1", "r2"), {NO_POLICY: 1})],
        {
            "VipringReporterCannotWork": (
                {"code": "policy"},
                "Reporters with the obstacle policy: 2. `vipring status` shows what to do.",
            )
        },
    ),
    "the ConfigMap of marked Pods is deleted": Case(
        [Change(("r1", "r2"), {UNPUBLISHED: 1})],
        {
            "VipringReporterCannotPublish": (
                {},
                "Reporters that cannot publish the addresses of marked Pods: 2. `vipring status` shows what to do.",
            )
        },
        quiet=("VipringReporterCannotWork",),
    ),
    "the ConfigMap of marked Pods is missing for four minutes": Case(
        [Change(("r1", "r2"), {UNPUBLISHED: 1}, 5, 9)], quiet=("VipringReporterCannotPublish",)
    ),
    "one reporter after the other misses the speakers for four minutes": Case(
        [Change(("r1",), {NO_SPEAKERS: 1}, 5, 9), Change(("r2",), {NO_SPEAKERS: 1}, 9, 13)],
        quiet=("VipringReporterCannotWork",),
    ),
}


def input_series(changes):
    """In promtool's notation. A series that ends gets a staleness marker, as from a real scrape."""
    for target, healthy in HEALTHY.items():
        own = [change for change in changes if target in change.targets]
        scrapes = []
        for step in range(END_MIN * 60 // STEP_S + 1):
            values = dict(healthy)
            for change in own:
                if change.start <= step * STEP_S / 60 < change.end:
                    values |= change.values
            scrapes.append(values if values["up"] else {"up": values["up"]})
        for series in dict.fromkeys(name for values in scrapes for name in values):
            name, _, labels = series.rstrip("}").partition("{")
            labels = f'node="{target}"' if name == READY else labels
            yield {
                "series": f'{name}{{job="metallb",namespace="lb",instance="{target}:7472",{labels}}}',
                "values": " ".join(str(each.get(series)).replace("None", "stale") for each in scrapes),
            }
