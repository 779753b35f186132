"""`vipring plan --overlay` predicts what server-side apply makes of an object."""

import json

import pytest

from cluster.config.resources.kinds import KINDS
from tests.resources import NAMESPACE, RACK, bgp, config, peer, pool
from vipring.plan.apply import applied

pytestmark = pytest.mark.usefixtures("installed")


def test_removed_fields_go_and_those_of_another_manager_stay(api, kubectl):
    def apply(manager, *trees):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": trees})
        kubectl("apply", "--server-side", f"--field-manager={manager}", "-f", "-", stdin=text)
        return [api.get(f"{KINDS[each['kind']].path(NAMESPACE)}/applied") for each in trees]

    apply("other", bgp("localPref: 7", "applied"))
    before = apply(
        "gitops",
        pool("autoAssign: false, serviceAllocation: {priority: 1}", "applied"),
        bgp(f"aggregationLength: 28, communities: ['1:1'], {RACK}", "applied"),
        peer(f"holdTime: 9s, password: x, {RACK}", "applied"),
    )
    change = pool(name="applied"), bgp("communities: ['1:2']", "applied"), peer(name="applied")
    predicted = config(*map(applied, before, change, strict=True))
    after = apply("gitops", *change)
    for each in after:
        kubectl("delete", each["kind"], "applied", "-n", NAMESPACE)
    assert predicted == config(*after) != config(*before)
