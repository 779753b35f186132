"""Three nodes on loopback addresses, whose containers start as the installed manifests say."""

import inspect
import os
from functools import cache
from ipaddress import ip_address

import anyio

from chaos.lab.apiserver.server import listening_socket
from tests.chart.helm import MANIFESTS, NAMESPACE, container, objects, of_kind, pod, workload
from tests.chart.rendered import rights
from tests.simulation.options.api import Api
from tests.simulation.options.processes import Process

NODES = ("n1", "n2", "n3")
POOL = "198.18.1.0/28"
VIP = "198.18.1.1"
API_PORT = 6443
_POLL_S = 0.05


@cache
def plain_manifests():
    """Tests must not change them."""
    return objects(
        "\n---\n".join((MANIFESTS / f"{name}.yaml").read_text() for name in ("crds", "vipring", "reporter"))
    )


class Cluster:
    """`installed` are the objects of the manifests or of a rendered chart, by KIND/NAME.

    Each node has an API server. They share one store.
    """

    def __init__(self, installed, directory, tasks):
        self.installed = installed
        self.processes = []
        self.dead = set()
        self.lossy = set()
        self._directory = directory
        self._tasks = tasks
        # The processes use their usual ports, so each worker of pytest needs its own addresses.
        self._subnet = ip_address("127.128.0.0") + 256 * (os.getpid() % 2**15)
        self.addresses = {node: str(self._subnet + number) for number, node in enumerate(NODES, start=1)}
        granted = {account: rights(installed, account) for account in of_kind(installed, "ServiceAccount")}
        sockets = [listening_socket(address, API_PORT) for address in self.addresses.values()]
        self.api = Api(sockets, granted)
        self.put("Namespace", NAMESPACE)
        for kind in ("CustomResourceDefinition", "ConfigMap", "Service"):
            for name, tree in of_kind(installed, kind).items():
                self.put(kind, name, **tree)
        for node, address in self.addresses.items():
            status = {
                "addresses": [{"type": "InternalIP", "address": address}],
                "conditions": [
                    {"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}
                ],
                "nodeInfo": {"bootID": f"boot-of-{node}"},
            }
            self.put("Node", node, status=status)
        self.set_api_servers(NODES)

    # Objects

    def _kind(self, kind):
        return next(known for known in self.api.store.kinds.stored() if known.kind == kind)

    def _key(self, kind, key):
        """A name without a namespace is in that of the installation."""
        namespace, _, name = key.rpartition("/")
        return (namespace or NAMESPACE) if self._kind(kind).namespaced else "", name

    def put(self, kind, key, /, **fields):
        """Create the object, or merge the fields into it."""
        store = self.api.store
        namespace, name = self._key(kind, key)
        where = (self._kind(kind), namespace, name)
        if self.find(kind, key) is None:
            store.create(
                self._kind(kind),
                namespace,
                fields | {"metadata": fields.get("metadata", {}) | {"name": name}},
            )
        else:
            store.patch(*where, fields, "merge")
        if "status" in fields:
            store.patch(*where, {"status": fields["status"]}, "merge", status=True)

    def find(self, kind, key):
        record = self.api.store.revisions.get(self._kind(kind).resource, self._key(kind, key))
        return record and record.obj

    def list(self, kind):
        return [record.obj for record in self.api.store.revisions.records(self._kind(kind).resource)]

    def delete(self, kind, key):
        self.api.store.delete(self._kind(kind), *self._key(kind, key))

    def set_api_servers(self, nodes):
        """Do what the running API servers do to the EndpointSlice `kubernetes`."""
        self.put(
            "EndpointSlice",
            "default/kubernetes",
            metadata={"labels": {"kubernetes.io/service-name": "kubernetes"}},
            addressType="IPv4",
            endpoints=[
                {"addresses": [self.addresses[node]], "conditions": {"ready": True}} for node in nodes
            ],
            ports=[{"name": "https", "port": API_PORT, "protocol": "TCP"}],
        )

    def add_pool(self, *networks, namespace=NAMESPACE):
        self.put("IPAddressPool", f"{namespace}/lan", spec={"addresses": list(networks or [POOL])})
        self.put("L2Advertisement", f"{namespace}/lan")

    def add_service(self, name, address="", **spec):
        """A LoadBalancer in `default` with a Pod on each node. With `address`, it needs no controller."""
        key = f"default/{name}"
        self.put("Service", key, spec={"type": "LoadBalancer", "ports": [{"port": 80}], **spec})
        if address:
            self.put("Service", key, status={"loadBalancer": {"ingress": [{"ip": address}]}})
        self.add_endpoints(name)

    def add_endpoints(self, name):
        """A Pod on each node for a Service in `default`."""
        key = f"default/{name}"
        labels = {
            "kubernetes.io/service-name": name,
            "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
        }
        endpoints = [self._add_endpoint(f"{key}-{node}", node) for node in NODES]
        ports = [{"port": 80, "protocol": "TCP"}]
        self.put(
            "EndpointSlice",
            key,
            metadata={"labels": labels},
            addressType="IPv4",
            endpoints=endpoints,
            ports=ports,
        )

    def _add_endpoint(self, key, node):
        address = f"198.19.{NODES.index(node)}.{len(self.list('Pod')) + 1}"
        self.add_pod(key, node, address, {"labels": {"vipring.io/mark-unready": "true"}})
        target = {
            "kind": "Pod",
            **{field: self.find("Pod", key)["metadata"][field] for field in ("name", "uid")},
        }
        return {"addresses": [address], "conditions": {"ready": True}, "nodeName": node, "targetRef": target}

    def add_pod(self, key, node, address, metadata, containers=({"name": "main", "image": "image"},)):
        status = {
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "hostIP": self.addresses[node],
            "conditions": [{"type": kind, "status": "True"} for kind in ("Ready", "ContainersReady")],
        }
        self.put(
            "Pod",
            key,
            metadata=metadata,
            spec={"nodeName": node, "containers": list(containers)},
            status=status,
        )

    def address_of(self, key):
        ingress = self.find("Service", key).get("status", {}).get("loadBalancer", {}).get("ingress")
        return ingress[0]["ip"] if ingress else None

    def account(self, program):
        return pod(self.installed, program)["serviceAccountName"]

    def withdraw(self, program, resource, *verbs):
        """Take a right away from a program's account."""
        granted = self.api.rights[self.account(program)]
        granted -= {right for right in granted if right[2] == resource and right[3] in verbs}

    def allow_everywhere(self, program):
        """Extend the rights of a program's account to all namespaces."""
        account = self.account(program)
        self.api.rights[account] = {("ClusterRole", *right[1:]) for right in self.api.rights[account]}

    # Processes

    def start(self, program, *flags, node="n1", env=None, net_admin=True):
        """Create a Pod of the program's workload, and start its container with further flags and variables."""
        own_network = not pod(self.installed, program).get("hostNetwork")
        address = str(self._subnet + 100 + len(self.processes)) if own_network else self.addresses[node]
        name = f"{program}-{node}"
        template = workload(self.installed, program)["spec"]["template"]
        self.add_pod(name, node, address, template["metadata"], template["spec"]["containers"])
        kubeconfig = self._directory / name
        kubeconfig.write_text(
            self.api.kubeconfig(token=self.api.mint_token(NAMESPACE, self.account(program)))
        )
        arguments = [*container(self.installed, program)["args"][1:], f"--kubeconfig={kubeconfig}", *flags]
        process = Process(program, node, address, self.answers)
        process.net_admin = net_admin
        process.uid = self.find("Pod", name)["metadata"]["uid"]
        secret = self._directory / "secretkey"
        secret.write_text("the ring's secret")
        process.start(self._tasks, arguments, self._environment(process, name, secret) | (env or {}))
        self.processes.append(process)
        return process

    def _environment(self, process, pod_name, secret):
        fields = {
            "spec.nodeName": process.node,
            "status.hostIP": self.addresses[process.node],
            "status.podIP": process.address,
            "metadata.namespace": NAMESPACE,
            "metadata.name": pod_name,
            "metadata.uid": process.uid,
        }
        declared = {
            variable["name"]: variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            for variable in container(self.installed, process.program).get("env", ())
        }
        # These replace the Pod's network namespace, its host name and its mounted files.
        return declared | {
            "METALLB_HOST": process.address,
            "METALLB_POD_NAME": pod_name,
            "METALLB_NAMESPACE": NAMESPACE,
            "METALLB_ML_SECRET_KEY_PATH": str(secret),
        }

    async def start_speakers(self, *flags, nodes=NODES, env=None):
        """Start a speaker on each node, and wait until all are ready. Returns them by node."""
        speakers = {node: self.start("speaker", *flags, node=node, env=env) for node in nodes}
        for speaker in speakers.values():
            await self.until(speaker.is_ready, poll_s=0.5)
        return speakers

    def cut_power(self, node):
        self.dead.add(node)
        for process in self.processes:
            if process.node == node:
                process.kill()

    def answers(self, address):
        """Whether the address, which may be packed, is of a node with power or of a Pod there."""
        address = ip_address(address)
        number = address.packed[3] - 1 if address.is_loopback else address.packed[2]
        return number < len(NODES) and NODES[number] not in self.dead

    def owners(self, address=VIP):
        """The nodes whose ARP responder answers for the address."""
        running = (process for process in self.processes if not process.ended.is_set())
        return [
            process.node
            for process in running
            if process.program == "speaker" and address in process.arp.owned
        ]

    # Time

    def raise_failures(self):
        for process in self.processes:
            if process.failure is not None:
                raise process.failure

    async def within(self, seconds, condition, *, poll_s=_POLL_S):
        """Let virtual time pass until the condition holds, and return whether it did. It may be asynchronous."""
        deadline = anyio.current_time() + seconds
        while anyio.current_time() < deadline:
            await anyio.sleep(poll_s)
            self.raise_failures()
            holds = condition()
            if inspect.isawaitable(holds):
                holds = await holds
            if holds:
                return True
        return False

    async def until(self, condition, *, poll_s=_POLL_S):
        assert await self.within(15, condition, poll_s=poll_s), (
            f"in vain: {inspect.getsource(condition).strip()}"
        )
