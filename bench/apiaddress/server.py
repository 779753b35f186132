"""One real API server on port 6443, with kubeadm's ConfigMaps and a stand-in for the ServiceLB of k3s or RKE2.

Use it only inside the namespaces that `bench.yard.enter` makes. All functions raise ChaosError or LabError.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Collection, Iterator, Mapping
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Final

import yaml

from bench import yard
from chaos.errors import ChaosError
from chaos.install import NAMESPACE
from chaos.lab import kernel
from chaos.lab.kubelet.config import CNI_PROGRAMS
from chaos.lab.kubernetes.plane import ControlPlane
from chaos.lab.kubernetes.programs import KUBERNETES, program, tool
from chaos.lab.plan import API_PORT
from cluster.annotations import CONTROL_PLANE

NODE: Final = str(yard.API)
"""The server's own address."""
LOOPBACK: Final = "127.0.0.1"
TRIES: Final = 5
_CONNECT_WITHIN_S: Final = 1.0
_SERVICE_LB: Final = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: svclb-web, labels: {svccontroller.k3s.cattle.io/svcname: web}}
spec:
  selector: {matchLabels: {app: svclb-web}}
  template:
    metadata: {labels: {app: svclb-web}}
    spec: {containers: [{name: lb, image: rancher/klipper-lb}]}
"""
"""What ServiceLB creates in kube-system for another Service. The chart and `doctor` recognise it by this."""
_K3S: Final = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: addons.k3s.cattle.io}
spec:
  group: k3s.cattle.io
  names: {kind: Addon, plural: addons}
  scope: Namespaced
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
"""The chart recognises k3s by this."""


def run(
    *command: str | Path,
    given: str = "",
    variables: Mapping[str, str] | None = None,
    allowed: Collection[int] = (0,),
) -> subprocess.CompletedProcess[str]:
    """Run a program with further environment variables. Raises ChaosError unless its exit status is allowed."""
    environment = {**os.environ, **(variables or {})}
    done = subprocess.run(command, input=given, capture_output=True, text=True, env=environment, check=False)
    if done.returncode not in allowed:
        words = " ".join(map(str, command))
        raise ChaosError(f"`{words}` ended with {done.returncode}: {done.stderr or done.stdout}")
    return done


def provide_kubeadm() -> Path:
    """Find kubeadm, or build it."""
    return program("kubeadm", KUBERNETES._replace(package="/cmd/kubeadm"))


class Server:
    """The cluster's only server. `client` is another machine, and `pod` is ServiceLB's Pod, where nothing listens."""

    def __init__(self, plane: ControlPlane, client: yard.Host, pod: yard.Host) -> None:
        self._plane = plane
        self._client = client
        self._pod = pod
        self._variables = {"HOME": str(plane.directory), "KUBECONFIG": str(plane.kubeconfig)}
        self._service_lb_is_on = False

    def kubectl(self, *arguments: str, given: str = "", namespace: str = NAMESPACE) -> str:
        """Run kubectl against the loopback address, and return its output."""
        command = (tool("kubectl"), f"--namespace={namespace}", *arguments)
        return run(*command, given=given, variables=self._variables).stdout

    def helm(self, *arguments: str, may_fail: bool = False) -> str:
        """Run Helm 4 without hooks, because no Pod can run. Returns its complaint, which is empty after a success."""
        command = (tool("helm4"), f"--namespace={NAMESPACE}", *arguments, "--no-hooks")
        done = run(*command, variables=self._variables, allowed=(0, 1) if may_fail else (0,))
        return done.stderr if done.returncode else ""

    def helm_output(self, *arguments: str) -> str:
        """Run a command of Helm 4 that changes nothing, and return its output."""
        return run(tool("helm4"), f"--namespace={NAMESPACE}", *arguments, variables=self._variables).stdout

    def findings(self, *flags: str) -> list[dict[str, Any]]:
        """What `vipring doctor` finds."""
        doctor = (sys.executable, "-m", "vipring", "doctor", "--json", *flags)
        return json.loads(run(*doctor, variables=self._variables, allowed=(0, 1, 2)).stdout)["findings"]

    @contextlib.contextmanager
    def running_controller(self) -> Iterator[None]:
        """Run vipring's controller as a process."""
        flags = (f"--kubeconfig={self._plane.kubeconfig}", f"--namespace={NAMESPACE}")
        with self._plane.running("controller", [sys.executable, "-m", "vipring", "controller", *flags]):
            yield

    def add_host_name(self, name: str, address: str) -> None:
        """Let the name lead to the address, in this mount namespace only."""
        hosts = self._plane.directory / "hosts"
        hosts.write_text(f"{LOOPBACK} localhost\n{address} {name}\n", encoding="utf-8")
        run("mount", "--bind", hosts, "/etc/hosts")

    def configure_kubeadm(self, endpoint: str, certified: str) -> None:
        """Let kubeadm write its ConfigMaps, with this controlPlaneEndpoint and entry of certSANs, and IPVS mode."""
        kubeadm = provide_kubeadm()
        directory = self._plane.directory / f"kubeadm-{endpoint}"
        directory.mkdir()
        documents = [
            {
                "apiVersion": "kubeadm.k8s.io/v1beta4",
                "kind": "InitConfiguration",
                "localAPIEndpoint": {"advertiseAddress": NODE},
                "nodeRegistration": {"name": "n1", "criSocket": "unix:///run/none.sock"},
            },
            {
                "apiVersion": "kubeadm.k8s.io/v1beta4",
                "kind": "ClusterConfiguration",
                "kubernetesVersion": run(kubeadm, "version", "--output=short").stdout.strip(),
                "controlPlaneEndpoint": f"{endpoint}:{API_PORT}",
                "certificatesDir": str(directory / "pki"),
                "apiServer": {"certSANs": [certified]},
            },
            {
                "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
                "kind": "KubeProxyConfiguration",
                "mode": "ipvs",
                "ipvs": {"strictARP": True},
            },
        ]
        config = directory / "config.yaml"
        config.write_text(yaml.safe_dump_all(documents), encoding="utf-8")
        files = (f"--config={config}", f"--kubeconfig={self._plane.kubeconfig}")
        run(kubeadm, "init", "phase", "upload-config", "kubeadm", *files)
        kube_proxy = run(kubeadm, "init", "phase", "addon", "kube-proxy", "--print-manifest", *files).stdout
        for tree in yaml.safe_load_all(kube_proxy):
            if tree and tree["kind"] == "ConfigMap":
                self.kubectl("apply", "--filename=-", given=yaml.safe_dump(tree), namespace="kube-system")

    def turn_service_lb_on(self, distribution: str = "k3s") -> None:
        """Create ServiceLB's DaemonSet for another Service, and let it claim what it finds.

        ServiceLB writes the `distribution`, k3s or rke2, into its label.
        """
        daemon_set = _SERVICE_LB.replace("k3s", distribution)
        self.kubectl("create", "--filename=-", given=daemon_set, namespace="kube-system")
        scheduled = (
            "--subresource=status",
            "--type=merge",
            '--patch={"status":{"currentNumberScheduled":2}}',
        )
        self.kubectl("patch", "daemonset/svclb-web", *scheduled, namespace="kube-system")
        self._service_lb_is_on = True
        self.reconcile_service_lb()

    def turn_service_lb_off(self) -> None:
        """Delete that DaemonSet, and free the port."""
        self.kubectl("delete", "daemonset/svclb-web", namespace="kube-system")
        self._service_lb_is_on = False
        self.reconcile_service_lb()

    def reconcile_service_lb(self) -> None:
        """Take the API server's port, as ServiceLB's Pod would, while a LoadBalancer has no class. Else free it."""
        services = json.loads(self.kubectl("get", "services", "--output=json"))["items"]
        specs = [service["spec"] for service in services]
        claimed = any(spec["type"] == "LoadBalancer" and "loadBalancerClass" not in spec for spec in specs)
        self._run_portmap("ADD" if claimed and self._service_lb_is_on else "DEL")

    def _run_portmap(self, command: str) -> None:
        mapping = {"hostPort": API_PORT, "containerPort": API_PORT, "protocol": "tcp"}
        config = {
            "cniVersion": "1.0.0",
            "name": "cbr0",
            "type": "portmap",
            "runtimeConfig": {"portMappings": [mapping]},
            "prevResult": {
                "cniVersion": "1.0.0",
                "interfaces": [{"name": "eth0", "sandbox": self._pod.namespace}],
                "ips": [{"address": f"{self._pod.address}/16", "interface": 0}],
            },
        }
        variables = {
            "CNI_COMMAND": command,
            "CNI_CONTAINERID": "svclb",
            "CNI_NETNS": self._pod.namespace,
            "CNI_IFNAME": "eth0",
            "CNI_PATH": str(CNI_PROGRAMS),
        }
        run(CNI_PROGRAMS / "portmap", given=json.dumps(config), variables=variables)

    def count_answers(self) -> tuple[int, int, int]:
        """Connect TRIES times by each way, and count the successes.

        The ways are the server's own address from the client and from the server, and the loopback address.
        """
        with kernel.inside(self._client.namespace):
            from_client = _count_connections(NODE)
        return from_client, _count_connections(NODE), _count_connections(LOOPBACK)


def _count_connections(address: str) -> int:
    count = 0
    for _ in range(TRIES):
        with contextlib.suppress(OSError), socket.create_connection((address, API_PORT), _CONNECT_WITHIN_S):
            count += 1
    return count


@contextlib.contextmanager
def running_server() -> Iterator[Server]:
    """Start the server, with a Node for itself and one for a worker. ServiceLB is off."""
    yard.ip("link set lo up", "link add br0 type bridge", "link set br0 up", f"address add {NODE}/16 dev br0")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1", encoding="ascii")
    client = yard.Host("client", IPv4Address("198.18.0.2"), "02:00:00:00:00:02")
    pod = yard.Host("pod", IPv4Address("198.18.9.2"), "02:00:00:00:09:02")
    with (
        contextlib.closing(client),
        contextlib.closing(pod),
        tempfile.TemporaryDirectory(prefix="vipring-lockout-") as directory,
        ControlPlane(Path(directory), port=API_PORT, server_flags=["--bind-address=0.0.0.0"]) as plane,
    ):
        server = Server(plane, client, pod)
        server.kubectl("create", "namespace", NAMESPACE)
        server.kubectl("create", "--filename=-", given=_K3S)
        for name, labels in {"n1": {CONTROL_PLANE: "true"}, "w1": {}}.items():
            node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}}
            server.kubectl("create", "--filename=-", given=json.dumps(node))
        yield server
