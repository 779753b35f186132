"""For the fault behind each alert, `vipring status` reports the alert's finding, and names the same nodes."""

import re

import pytest

from controller.status import PoolStatus
from reporter.status import Obstacle, ObstacleStatus
from speaker.relaystatus import Gap, UnprotectedStatus
from speaker.ring.unreachable import ANOTHER_SECRET
from speaker.status import KUBE_PROXY_LOST, BfdFault, FaultStatus, ServiceDiagnosis, Unready, WaitStatus
from tests.monitoring.cases import CASES
from tests.monitoring.files import RULES
from tests.unit.vipring.health.changes import (
    WEB,
    A,
    claim,
    failed,
    leader,
    pod,
    sessions,
    shop,
    silent,
    split,
    status,
    unready,
)
from tests.unit.vipring.health.snapshots import ago, pending
from vipring.health.overview import overview
from vipring.health.snapshot import DeploymentFacts

AT_FAULT = "n3"


def unserved(problem):
    return {"table unserved": (ServiceDiagnosis(WEB, problem, "LoadBalancer", (A,), endpoints=1),)}


def in_use(addresses):
    return leader(pools=(PoolStatus("default", 100, addresses, 2),))


def reporters_with(code):
    return shop({"reporters * status obstacles": (ObstacleStatus(code, "why"),)}, reporters=("n1", "n2"))


def not_running(nodes):
    return silent(nodes) | pod(nodes, ready=False, waiting="ImagePullBackOff")


NO_RELAY = shop(status(AT_FAULT, relay__state="unavailable", relay__reason="why"))
FAULTS = {
    "MetalLBStaleConfig": shop(status("n1,n2,n3", config__stale=True, config__error="why")),
    "MetalLBConfigNotLoaded": shop(
        unready(AT_FAULT, Unready.NO_CONFIG),
        status(AT_FAULT, config__loaded=False, config__missing=True, config__error="why"),
    ),
    "MetalLBAddressPoolExhausted": shop(leader(**pending("poolExhausted", "why", "shop/new"))),
    **{f"MetalLBAddressPoolUsage{percent}Percent": shop(in_use(percent + 1)) for percent in (75, 85, 95)},
    "MetalLBBGPSessionDown": shop(sessions("n1,n2"), sessions(AT_FAULT, "active", error="why")),
    "VipringServiceNotAnnounced": shop(unserved("noCandidate")),
    "VipringNoEndpoints": shop(unserved("noReadyEndpoint")),
    "VipringAddressConflict": shop(status("n1", vips__0__claim=claim("announcing", mac="02:00:00:00:00:aa"))),
    "VipringAddressFlapping": shop(failed(AT_FAULT, 3)),
    "VipringServicePending": shop(leader(**pending("notInPool", "why", "shop/new"))),
    "VipringNoLeader": shop(leader(at_work=False), {"controllers 0 pod changed": ago(3600)}),
    "VipringNoSpeakers": shop(not_running("n1,n2,n3"), {"table": None}),
    "VipringSpeakerAbsent": shop(not_running(AT_FAULT)),
    "VipringSpeakerNotReady": shop(unready(AT_FAULT, Unready.RESPONDER_ENDED, "why")),
    "VipringSpeakerUnreachable": shop(split("neither")),
    "VipringRingSecretMismatch": shop(split(ANOTHER_SECRET)),
    "VipringRingOff": shop(status(AT_FAULT, ring__enabled=False)),
    "VipringLinkCheckFailed": shop(unready(AT_FAULT, Unready.LINK_CUT, "eth0")),
    "VipringApiServerUnreachable": shop(status(AT_FAULT, api__connected=False, api__error="why")),
    "VipringBfdDown": shop(sessions(AT_FAULT, bfd="down", bfd_fault=BfdFault.NOT_UP, error="why")),
    "VipringKubeProxyRulesLost": shop(status(AT_FAULT, wait=WaitStatus(KUBE_PROXY_LOST))),
    "VipringNodeFault": shop(status(AT_FAULT, faults=(FaultStatus("podsUnreachable", 4, yields=True),))),
    "VipringRelayStopped": NO_RELAY,
    "VipringRelayUnavailable": NO_RELAY,
    "VipringRelayBlocked": shop(
        status(AT_FAULT, unprotected=(UnprotectedStatus(Gap.PROOFS_FAIL, 4, "eth0", addresses=(A,)),))
    ),
    "VipringNoReporter": shop({"podless_reporter": DeploymentFacts(name="reporter", created=ago(3600))}),
    "VipringReporterCannotWork": reporters_with(Obstacle.POLICY),
    "VipringReporterCannotPublish": reporters_with(Obstacle.CANNOT_PUBLISH),
    "VipringNodeDown": shop(dead=(AT_FAULT,)),
}
"""What `status` collects during each alert's fault. It has none of the data that only `doctor` reads."""


def names_a_node(alert):
    """Whether the alert names a node when Prometheus evaluates it, in a label or in its description."""
    fired = (case.fires[alert] for case in CASES.values() if alert in case.fires)
    return all("node" in labels or re.search(r"\bn\d\d\b", description) for labels, description in fired)


@pytest.mark.parametrize("alert", RULES)
def test_status_has_the_alert_s_finding_and_both_name_the_node(alert):
    snapshot = FAULTS[alert]
    assert snapshot.inspection is None
    findings = {found.id: found for found in overview(snapshot).findings}
    assert RULES[alert]["labels"]["finding"] in findings
    assert (findings[RULES[alert]["labels"]["finding"]].node == AT_FAULT) == names_a_node(alert)
