"""A light cluster: the lab's switch, a real API server, and the lab's stand-in for kube-proxy's rules.

The usual lab runs an agent on each node, which is too much for thirty nodes on two cores. Here the benchmark starts
the speakers and writes their Nodes and Pods. It must be PID 1 of its own namespaces (`bench.yard.enter`), so that
everything ends with it.
"""

import contextlib
import itertools
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from ipaddress import IPv4Network
from operator import attrgetter
from pathlib import Path
from typing import Final

import msgspec

from bench import daemons
from bench.scale import objects
from bench.scale.objects import Object
from chaos import install
from chaos.errors import ChaosError
from chaos.instruments.log_figures import Entry, read_log
from chaos.lab import kernel, sysctls
from chaos.lab.kubernetes.plane import ControlPlane
from chaos.lab.kubernetes.programs import program
from chaos.lab.network import switch
from chaos.lab.node import dataplane
from chaos.lab.objects.services import EndpointSlice, Service
from chaos.lab.plan import API_ADDRESS, API_PORT, HOSTS, OBSERVER, STRANGER, LabPlan
from chaos.lab.tools import set_sysctl, tool_environment
from speaker.faults.boot import mark_started

POOL: Final = IPv4Network("198.18.128.0/18")
VIPRING: Final = (sys.executable, "-P", "-m", "vipring")
_PODS: Final = f"/api/v1/namespaces/{install.NAMESPACE}/pods"
_SPEAKERS: Final = f"/apis/apps/v1/namespaces/{install.NAMESPACE}/daemonsets/speaker"
_CONTROLLERS: Final = f"/apis/apps/v1/namespaces/{install.NAMESPACE}/deployments/controller"
_PRIVATE: Final = Path("/run")
"""Keys and etcd's data go into a tmpfs of this mount namespace."""


def _entrance(host: str) -> list[str]:
    return ["nsenter", f"--net=/run/netns/{host}"] if host else []


def run(command: Sequence[str], text: str = "", host: str = switch.SWITCH) -> str:
    """Run a program in a host's network namespace, with `text` as its input. Returns its output."""
    whole = [*_entrance(host), *command]
    done = subprocess.run(
        whole, input=text, text=True, capture_output=True, env=tool_environment(), check=False
    )
    if done.returncode:
        raise ChaosError(f"{Path(command[0]).name}: {done.stderr[:600]}")
    return done.stdout


def ip(lines: Iterable[str], host: str = switch.SWITCH) -> None:
    # Speakers ignore an interface named veth*, so they announce only on the data network.
    run(["ip", "-batch", "-"], "\n".join(lines).replace("mgmt0", "veth-api") + "\n", host)


def nft(script: str, host: str = switch.SWITCH) -> None:
    run(["nft", "-f", "-"], script, host)


def wait(what: str, condition: Callable[[], object], seconds: float, every_s: float = 1.0) -> None:
    """Raises ChaosError if the condition does not hold in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise ChaosError(f"{what}: not within {seconds:g} s")
        time.sleep(every_s)


def in_parallel(work: Callable[[str], object], names: Iterable[str], at_once: int) -> None:
    """Do the work for each name. After a failure, no further work begins."""
    with ThreadPoolExecutor(at_once) as pool:
        list(pool.map(work, names))


def _now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Site:
    """Runs the vipring in the directory `source` on the nodes n1, n2 and so on.

    `logs` gets the output of all its processes.
    """

    def __init__(self, nodes: int, source: Path, logs: Path, speaker_flags: Sequence[str] = ()) -> None:
        if os.getpid() != 1:
            raise ChaosError("this cluster runs only in namespaces of its own")
        self.plan = LabPlan.of(nodes, ipv6=False)
        self.logs = logs
        self.key = install.random_key()
        self.speakers: dict[str, subprocess.Popen] = {}
        self._source = source
        self._speaker_flags = speaker_flags
        self._pods: dict[str, str] = {}
        self._serial = itertools.count(1)
        kernel.mount("tmpfs", str(_PRIVATE), "tmpfs")
        self._make_network()
        self.plane = ControlPlane(_PRIVATE, address=str(API_ADDRESS), port=API_PORT, controllers=())
        running = self.plane.__enter__()
        self._api = running.client()
        self._install()
        self._daemon_set = self.call("GET", _SPEAKERS)
        self._kubeconfig = self.plane.write_kubeconfig(install.NAMESPACE, "speaker")
        self._start_controllers()

    def _make_network(self) -> None:
        ip(switch.switch_script(self.plan))
        for each in (*self.plan.hosts, *self.plan.nodes):
            sysctls.reset(each.name)
        set_sysctl("net/ipv4/ip_forward", "1")
        for host in HOSTS:
            ip(switch.host_script(host, ipv6=False), host.name)
        for node in self.plan.nodes:
            set_sysctl("net/ipv4/ip_forward", "1", namespace=node.name)
            for interface in ("all", "default", "eth0"):
                set_sysctl(f"net/ipv4/conf/{interface}/send_redirects", "0", namespace=node.name)
            ip(switch.node_script(node, self.plan), node.name)
            # A new namespace looks like a node that has just booted, and its speaker would wait for the Pod network.
            with kernel.inside(node.name):
                mark_started()

    def _install(self) -> None:
        kubectl = [
            str(program("kubectl")),
            f"--kubeconfig={self.plane.kubeconfig}",
            f"--cache-dir={_PRIVATE}",
        ]
        files = [
            f"--filename={self._source}/manifests/{name}.yaml" for name in ("namespace", "crds", "vipring")
        ]
        run([*kubectl, "apply", *files])
        run([*kubectl, "wait", "--for=condition=Established", "crd", "--all"])
        (_PRIVATE / "secretkey").write_text(self.key)
        items = [install.secret(self.key), *install.resources(str(POOL))]
        run([*kubectl, "apply", "-f", "-"], json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))

    def _start_controllers(self) -> None:
        deployment = self.call("GET", _CONTROLLERS)
        kubeconfig = self.plane.write_kubeconfig(install.NAMESPACE, "controller")
        flags = [f"--namespace={install.NAMESPACE}", f"--kubeconfig={kubeconfig}", "--require-lease"]
        for node, host in (("n1", OBSERVER), ("n2", STRANGER)):
            name = f"controller-{node}"
            self.call("POST", _PODS, objects.pod(name, node, deployment))
            self._report(name, str(host.address), ready=True)
            self.spawn(
                host.name,
                name,
                [*VIPRING, "controller", f"--pod-name={name}", *flags],
                **daemons.WITHOUT_LOGIN,
            )
        self._report_counts(
            _CONTROLLERS, ("replicas", "readyReplicas", "availableReplicas", "updatedReplicas"), 2
        )

    # Objects

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """One request to the API server, as an administrator."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        answer = self._api.request(method, path, json=body, headers={"content-type": kind})
        if not answer.is_success:
            raise ChaosError(f"{method} {path}: {answer.text[:600]}")
        return answer.json()

    def add_services(self, endpoints: Mapping[str, Mapping[str, str]], nodes: Iterable[str]) -> None:
        """Create a Service for each address in `endpoints`, and write kube-proxy's rules on `nodes`."""
        for namespace in objects.NAMESPACES:
            self.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        slices = []
        services = []
        for address, namespace in zip(endpoints, itertools.cycle(objects.NAMESPACES)):
            name = f"service-{len(slices)}"
            self.call("POST", f"/api/v1/namespaces/{namespace}/services", objects.service(name, address))
            path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
            created = self.call("POST", path, objects.endpoint_slice(name, endpoints[address]))
            slices.append(msgspec.convert(created, EndpointSlice))

        def allocated() -> bool:
            listed = msgspec.convert(self.call("GET", "/api/v1/services")["items"], list[Service])
            services[:] = [each for each in listed if each.status.load_balancer.ingress]
            return len(services) == len(slices)

        wait("an address for each Service", allocated, 60)
        for node in map(self.plan.node, nodes):
            nft(
                dataplane.rules(services, slices, node, ipv6=False, table=dataplane.KUBE_PROXY_TABLE),
                node.name,
            )

    def add_node(self, name: str, address: str) -> None:
        self.call("POST", "/api/v1/nodes", objects.node(name, address, _now()))

    def add_speaker_pod(self, node: str, address: str, *, ready: bool) -> None:
        name = f"speaker-{next(self._serial)}"
        self._pods[node] = name
        self.call("POST", _PODS, objects.pod(name, node, self._daemon_set))
        self._report(name, address, ready=ready)

    def report_rolled_out(self) -> None:
        """Write the status of a DaemonSet whose Pods are all ready."""
        scheduled = [f"{which}NumberScheduled" for which in ("desired", "current", "updated")]
        self._report_counts(_SPEAKERS, (*scheduled, "numberReady", "numberAvailable"), len(self._pods))

    def _report_counts(self, path: str, fields: Iterable[str], count: int) -> None:
        self.call(
            "PATCH", f"{path}/status", {"status": dict.fromkeys(fields, count) | {"observedGeneration": 1}}
        )

    def _report(self, pod: str, address: str, *, ready: bool) -> None:
        self.call("PATCH", f"{_PODS}/{pod}/status", objects.pod_status(pod, address, _now(), ready=ready))

    # Processes

    def spawn(
        self, host: str, name: str, command: Sequence[str], *, piped: bool = False, **variables: str
    ) -> subprocess.Popen:
        """Start a program that logs to NAME.log. If it is `piped`, only its standard error goes there."""
        usual = {"PATH": tool_environment()["PATH"], "PYTHONPATH": str(self._source), "HOME": str(_PRIVATE)}
        log = self.logs / f"{name}.log"
        return daemons.spawn([*_entrance(host), *command], log, usual | variables, cwd="/", piped=piped)

    def address(self, node: str) -> str:
        return str(self.plan.node(node).address)

    def start_speaker(self, node: str, within_s: float = 180) -> None:
        """Create a speaker's Pod and process, and probe it once a second until it is ready."""
        address = self.address(node)
        self.add_speaker_pod(node, address, ready=False)
        arguments = self._daemon_set["spec"]["template"]["spec"]["containers"][0]["args"]
        process = self.spawn(
            node,
            node,
            [*VIPRING, *arguments, *self._speaker_flags, f"--kubeconfig={self._kubeconfig}"],
            **daemons.speaker_environment(node, address, _PRIVATE),
        )
        self.speakers[node] = process

        def ready() -> bool:
            if process.poll() is not None:
                raise ChaosError(f"the speaker on {node} ended with status {process.returncode}")
            return self.get(node, "/readyz") is not None

        wait(f"a ready speaker on {node}", ready, within_s)
        self._report(self._pods[node], address, ready=True)

    def stop_speaker(self, node: str) -> None:
        """Delete a speaker's Pod, and end its process as a kubelet does."""
        pod = self._pods.pop(node)
        process = self.speakers.pop(node)
        deleted = self.call("DELETE", f"{_PODS}/{pod}")
        process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(deleted["spec"]["terminationGracePeriodSeconds"])
        process.kill()
        process.wait()
        self.call("DELETE", f"{_PODS}/{pod}?gracePeriodSeconds=0")

    def get(self, node: str, path: str) -> bytes | None:
        """A page of a node's speaker, or None if it does not answer with 200."""
        code, body = daemons.get(self.address(node), path)
        return body if code == 200 else None

    def ring_has(self, members: int) -> bool:
        """Whether every speaker counts so many live members."""
        pages = (self.get(node, "/status?view=brief") for node in self.speakers)
        return all(page and json.loads(page)["ring"]["alive"] == members for page in pages)

    def logged(self, event: str) -> list[Entry]:
        """All speakers' log lines of an event, the oldest first."""
        logs = (read_log(node, (self.logs / f"{node}.log").read_text()) for node in self.speakers)
        entries = (entry for log in logs for entry in log if entry.line.event == event)
        return sorted(entries, key=attrgetter("at"))
