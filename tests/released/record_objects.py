"""Records the objects that a release stores in a cluster: `python -m tests.released.record_objects COMMIT`, as root.

The release's own controller, speakers and reporter run in a lab of three nodes, and n2 finally loses power. The file
is `stored/objects-COMMIT.json`, which test_objects.py opens. `stored/held-COMMIT.json` has the same objects after a
pool in use was renamed with a typo.
"""

import json
import sys
import tempfile
from pathlib import Path

import anyio
import msgspec

from chaos import install, released
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage, until
from tests.chart.helm import NAMESPACE, Helm, objects
from tests.released.storedfiles import write_objects
from vipring import manifests

RESOURCES = f"/apis/metallb.io/v1beta1/namespaces/{NAMESPACE}"
SERVICES = "/api/v1/namespaces/default/services"
LISTS = (
    "/api/v1/nodes",
    "/api/v1/services",
    "/api/v1/namespaces/default/pods",
    "/apis/discovery.k8s.io/v1/endpointslices",
    f"/api/v1/namespaces/{NAMESPACE}/configmaps",
    f"/api/v1/namespaces/{NAMESPACE}/secrets",
    f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases",
)
REPORTER_IMAGE = "vipring/unconfined-reporter"
# The lab's API server has no admission policies, without which a reporter refuses to work.
UNCONFINED_REPORTER = """
import runpy, reporter.policy
async def no_fault(*_): return ""
reporter.policy.policy_fault = no_fault
reporter.policy.publication_fault = no_fault
runpy.run_module("vipring", run_name="__main__")
"""
PATIENCE_S = 120


def pool(name: str, addresses: str, **spec) -> dict:
    metadata = {"name": name, "namespace": NAMESPACE}
    kind = {"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool"}
    return {**kind, "metadata": metadata, "spec": {"addresses": [addresses], **spec}}


def service(name: str, annotations: dict | None = None) -> dict:
    """An echo Service on TCP, because the reporter publishes only TCP ports."""
    made = install.echo_service(name)
    made["metadata"]["annotations"] = annotations or {}
    made["spec"]["ports"][0]["protocol"] = "TCP"
    return made


def echo_pod(node: str) -> dict:
    made = install.echo_pod(node)
    made["metadata"]["labels"]["vipring.io/mark-unready"] = "true"
    return made


class Recording:
    """The steps that make a release write each kind of stored object."""

    def __init__(self, lab: Lab, commit: str) -> None:
        self.lab = lab
        self.stage = Stage(lab)
        self.commit = commit
        self.sources = released.sources(commit)
        self.lists = list(LISTS)

    def documents(self, name: str) -> list[dict]:
        return list(manifests.documents((self.sources / "manifests" / name).read_text()))

    async def until_in(self, path: str, text: str) -> None:
        async def is_there() -> bool:
            return text in json.dumps(await self.lab.api.get(path, dict))

        await until(f"{path} lacks {text}", is_there, PATIENCE_S)

    async def configure(self) -> None:
        crds = self.documents("crds.yaml")
        await self.lab.apply([*self.documents("namespace.yaml"), *crds])
        for crd in crds:
            version = crd["spec"]["versions"][-1]["name"]
            self.lists.append(f"/apis/metallb.io/{version}/{crd['spec']['names']['plural']}")
        lan = pool("lan", "198.18.1.0/28")
        lan["metadata"]["annotations"] = {"vipring.io/ping": "true"}
        _, advertisement = self.documents("example-resources.yaml")
        advertisement["spec"] = {"ipAddressPools": ["lan", "spare"]}
        await self.lab.apply([lan, pool("spare", "198.18.2.0/28", autoAssign=False), advertisement])

    def with_api_address(self, workloads: list[dict], **values) -> list[dict]:
        """Add the chart's Service for the API servers, and the controller's flag and rights."""
        with tempfile.TemporaryDirectory() as home:
            values = {"apiServer": {"address": "198.18.1.9", **values}}
            chart = self.sources / "manifests/chart"
            rendered = objects(Helm("helm3", Path(home))("template", "vipring", chart, values=values))
        (api,) = (tree for tree in rendered.values() if tree.get("spec", {}).get("type") == "LoadBalancer")
        for tree in workloads:
            if tree["kind"] == "Deployment":
                (container,) = tree["spec"]["template"]["spec"]["containers"]
                container["args"].append(f"--api-service={api['metadata']['name']}")
            if tree["kind"] == "ClusterRole" and tree["metadata"]["name"].endswith("controller"):
                slices = {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"]}
                tree["rules"].append({**slices, "verbs": ["list", "watch", "create", "patch"]})
        servers = {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": "kubernetes", "namespace": "default"},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [self.lab.node_address(node)]} for node in ("n1", "n3")],
            "ports": [{"name": "https", "port": 6443}],
        }
        return [*workloads, api, servers]

    async def install(self, workloads: list[dict]) -> None:
        for tree in workloads:
            if tree["kind"] == "DaemonSet":
                tree["spec"]["template"]["spec"]["containers"][0]["args"] += self.speaker_flags()
            if tree["kind"] == "Deployment":
                tree["spec"]["template"]["spec"]["nodeName"] = "n1"
        await self.lab.apply([*workloads, install.secret("not a secret: it was made up for a test")])
        await self.lab.apply([echo_pod(node) for node in self.stage.nodes])

    def speaker_flags(self) -> list[str]:
        return ["--reset-connections"]

    async def allocate(self, name: str, annotations: dict | None = None) -> None:
        """Give a Service the second free address, which a controller would not choose again by itself."""
        for allocated in (f"before-{name}", name):
            await self.lab.apply([service(allocated, annotations)])
            await self.until_in(f"{SERVICES}/{allocated}", '"ip"')
        await self.lab.api.delete(f"{SERVICES}/before-{name}")

    async def delete_a_pool_in_use(self) -> None:
        await self.allocate("orphan", {"metallb.io/address-pool": "spare"})
        await self.lab.api.delete(f"{RESOURCES}/ipaddresspools/spare")
        await self.until_in(f"{SERVICES}/orphan", "vipring.io/former-ips")

    async def allocate_without_pods(self) -> None:
        idle = service("idle", {"metallb.io/loadBalancerIPs": "198.18.1.12"})
        idle["spec"]["selector"] = {"app": "idle"}
        await self.lab.apply([idle])
        await self.until_in(f"{SERVICES}/idle", "vipring.io/unannounced-ips")

    async def overwrite_a_status(self) -> None:
        await self.allocate("contested")
        foreign = {"status": {"loadBalancer": {"ingress": [{"ip": "198.18.9.9"}]}}}

        async def overwrite_and_look() -> bool:
            stored = await self.lab.api.patch(f"{SERVICES}/contested/status", foreign, dict)
            return "vipring.io/reserved-ips" in stored["metadata"].get("annotations", {})

        await until("the address is not reserved", overwrite_and_look, PATIENCE_S)

    async def start_reporter(self) -> None:
        trees = [tree for tree in self.documents("reporter.yaml") if "Admission" not in tree["kind"]]
        (deployment,) = (tree["spec"] for tree in trees if tree["kind"] == "Deployment")
        deployment["replicas"] = 1
        deployment["template"]["spec"]["nodeName"] = "n1"
        deployment["template"]["spec"]["containers"][0]["image"] = REPORTER_IMAGE
        await self.lab.apply(trees)

    async def wait_for_speakers(self) -> None:
        async def are_ready() -> bool:
            pods = await self.lab.api.get(f"/api/v1/namespaces/{NAMESPACE}/pods", dict)
            states = [
                (condition["type"], condition["status"])
                for pod in pods["items"]
                for condition in pod["status"].get("conditions", ())
            ]
            return states.count(("Ready", "True")) == len(pods["items"]) > len(self.stage.nodes)

        await until("some Pod is not ready", are_ready, PATIENCE_S)

    async def cut_power(self) -> None:
        await self.lab.power_off("n2")
        await self.until_in("/api/v1/namespaces/default/pods/echo-n2", "NodeDeclaredDead")

    async def rename_a_pool_with_a_typo(self) -> None:
        await self.lab.apply([pool("la", "198.18.1.0/288")])
        await self.lab.api.delete(f"{RESOURCES}/ipaddresspools/lan")
        await self.until_in(f"/api/v1/namespaces/{NAMESPACE}/configmaps/vipring-last-valid", "198.18.1.1")

    async def play(self) -> None:
        await self.configure()
        workloads = list(manifests.documents(released.manifest(self.commit)))
        await self.install(self.with_api_address(workloads, ownClass=True))
        await self.start_reporter()
        await self.allocate("web")
        await self.allocate_without_pods()
        await self.delete_a_pool_in_use()
        await self.wait_for_speakers()
        await self.until_in(f"{RESOURCES}/servicel2statuses", "web")
        await self.cut_power()
        await self.until_in(f"/api/v1/namespaces/{NAMESPACE}/configmaps/vipring-marked-pods", "addresses")
        await self.overwrite_a_status()

    async def stored(self) -> list[dict]:
        lists = [await self.lab.api.get(path, dict) for path in self.lists]
        return [
            {"apiVersion": listed["apiVersion"], "kind": listed["kind"].removesuffix("List"), **tree}
            for listed in lists
            for tree in listed["items"]
            if tree["metadata"]["name"] != "kube-root-ca.crt"
        ]


async def record(commit: str, steps: type[Recording] = Recording) -> None:
    images = released.images(commit)
    (program,) = images.values()
    command = (sys.executable, "-P", "-c", UNCONFINED_REPORTER)
    images[REPORTER_IMAGE] = msgspec.structs.replace(program, command=command)
    async with Lab(3, settings=LabSettings(ipv6=False, relay=True, images=images)) as lab:
        recording = steps(lab, commit)
        await recording.play()
        write_objects(f"objects-{commit}", await recording.stored())
        await recording.rename_a_pool_with_a_typo()
        write_objects(f"held-{commit}", await recording.stored())


if __name__ == "__main__":
    anyio.run(record, sys.argv[1])
