"""The findings BootWait and KubeProxyRulesLost."""

import pytest
from msgspec.structs import replace

from speaker.relaystatus import RelayStatus
from speaker.status import KUBE_PROXY, KUBE_PROXY_LOST, POD_NETWORK, SERVICE_PROXY, ApiStatus, WaitStatus
from tests.clusters import Cluster
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import findings


@recorded
@pytest.mark.parametrize(
    ("wait", "words"),
    [
        (WaitStatus(KUBE_PROXY), "kube-proxy"),
        (WaitStatus(SERVICE_PROXY), "service proxy, and leaves its addresses"),
        (WaitStatus(POD_NETWORK, ("far",)), "leaves its addresses to other nodes: the Pods on far"),
        (
            WaitStatus(POD_NETWORK, ("far",), keeps_addresses=True),
            "but announces its layer 2 addresses: the Pods on far",
        ),
    ],
)
def test_the_wait_is_named_from_its_code(wait, words):
    made = Cluster(3, 2).snapshot()
    first, *others = made.speakers
    first = replace(first, status=replace(first.status, ready=False, not_ready="any text", wait=wait))
    (found,) = findings(replace(made, speakers=(first, *others)))
    assert (found.id, found.node) == ("BootWait", first.node)
    assert words in found.cause
    assert "within 120 s" in found.remedy


@recorded
@pytest.mark.parametrize(("keeps", "words"), [(False, "other nodes take over"), (True, "no other node can")])
def test_lost_rules_are_one_finding_with_the_remedy(keeps, words):
    made = Cluster(3, 2).snapshot()
    first, *others = made.speakers
    status = replace(
        first.status,
        wait=WaitStatus(KUBE_PROXY_LOST, keeps_addresses=keeps),
        relay=RelayStatus("auto", "unavailable", "no rules"),
        api=ApiStatus(connected=False, error="its ClusterIP is gone too"),
    )
    (found,) = findings(replace(made, speakers=(replace(first, status=status), *others)))
    assert (found.id, found.severity, found.node) == (
        "KubeProxyRulesLost",
        "error" if keeps else "warning",
        first.node,
    )
    assert words in found.cause
    assert f"k8s-app=kube-proxy --field-selector spec.nodeName={first.node}" in found.remedy
