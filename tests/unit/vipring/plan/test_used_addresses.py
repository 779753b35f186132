"""`vipring plan` skips the addresses that the controller skips."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from typer.testing import CliRunner

from vipring.cli import app
from vipring.kube.finalizers import CLEANUP
from vipring.plan.objectfiles import load
from vipring.plan.planner import plan

FILE = """
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: lan, namespace: metallb-system}
spec: {addresses: [198.18.1.1-198.18.1.3]}
---
kind: Service
metadata: {name: gateway, creationTimestamp: 2026-01-01T00:00:00Z, finalizers: null}
spec: {externalIPs: [198.18.1.1, 198.18.1.3], ports: [{port: 80}]}
---
kind: Service
metadata: {name: a, creationTimestamp: null}
spec: {type: LoadBalancer, externalIPs: null}
---
kind: Service
metadata: {name: b}
spec: {type: LoadBalancer}
---
kind: Service
metadata: {name: c}
spec: {type: LoadBalancer, loadBalancerIP: 198.18.1.3, ports: [{port: 80}]}
"""


def test_an_external_ip_is_skipped_and_named():
    result = plan(load([("all.yaml", FILE)]))
    assert [result.allocations[f"default/{name}"].ips for name in "abc"] == [
        ["198.18.1.2"],
        [],
        ["198.18.1.3"],
    ]
    (error,) = result.errors
    assert '"198.18.1.1" is in spec.externalIPs of default/gateway' in error
    assert any("it is the address of default/c" in remark for remark in result.remarks)


@pytest.mark.parametrize(("age", "named"), [(timedelta(days=1), True), (timedelta(), False)])
def test_a_deleted_service_that_keeps_its_address_is_named(age, named):
    deleted = f"deletionTimestamp: '{(datetime.now(UTC) - age).isoformat()}', finalizers: [{CLEANUP}]"
    text = FILE.replace("{name: a, creationTimestamp: null}", f"{{name: a, {deleted}}}")
    remarks = json.loads(CliRunner().invoke(app, ["plan", "--json", "-f", "-"], input=text).stdout)["remarks"]
    assert any("`kubectl patch service a -n default -p " in remark for remark in remarks) == named
