"""Runs `vipring migrate` on a real API server without nodes."""

import subprocess
import sys
from contextlib import suppress

CONFIGURATION = "ipaddresspools,l2advertisements,bgppeers"
DEADLINE_S = 120
"""Some commands wait for the hook, or for Kubernetes to delete all CRDs."""
SERVICE_LB = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: svclb-web, labels: {svccontroller.k3s.cattle.io/svcname: web}}
spec:
  selector: {matchLabels: {app: svclb-web}}
  template:
    metadata: {labels: {app: svclb-web}}
    spec: {containers: [{name: lb, image: rancher/klipper-lb}]}
"""
"""What k3s's ServiceLB creates in kube-system for the Service `web`."""


def identity(tree):
    return tree["metadata"]["uid"], tree["metadata"]["generation"]


def report_pods_ready(http, namespace):
    """Do for the Pods of Deployments what a kubelet would do."""
    pods = f"/api/v1/namespaces/{namespace}/pods"
    ready = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    for pod in http.get(pods, params={"labelSelector": "pod-template-hash"}).json()["items"]:
        path = f"{pods}/{pod['metadata']['name']}/status"
        http.patch(path, json=ready, headers={"content-type": "application/merge-patch+json"})


def migrate(plane, namespace, *flags):
    """`vipring migrate`, while the Pods of Deployments are reported ready."""
    words = "migrate", "--yes", f"--kubeconfig={plane.kubeconfig}", "-n", namespace, *flags
    with subprocess.Popen([sys.executable, "-m", "vipring", *words]) as process, plane.client() as http:
        while process.poll() is None:
            report_pods_ready(http, namespace)
            with suppress(subprocess.TimeoutExpired):
                process.wait(0.5)
    assert process.returncode == 0
