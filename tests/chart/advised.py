"""Builds a cluster of three nodes from the manual's own examples, as its API server would list it.

vipring's chart is rendered. The ingress controllers' charts are not at hand, so each function here models what its
chart makes of the values. It fails on a value that it does not know.
"""

import re
import shlex

import yaml

from tests.applications import HOME, Applications
from tests.chart.helm import CHART, Helm, objects, workload
from tests.clusters import Cluster
from tests.unit.pages import ROOT

NODES = ("n1", "n2", "n3")
PARTS = {"speaker": NODES, "controller": NODES[:1], "reporter": NODES[:2]}
"""The nodes on which a generated `Cluster` has each part."""
POOL = "198.19.1.1-198.19.1.9"
EXAMPLE_ADDRESS = "198.19.1.1"
FRONT_ADDRESS = "198.19.1.2"
HOST = "shop.example.com"
_NAME = "app.kubernetes.io/name"
_READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


def page(name: str) -> str:
    return (ROOT / name).read_text()


def examples(text: str) -> list[dict]:
    """Return the YAML documents in a page's blocks: values and objects. Blocks of commands are left out."""
    blocks = re.findall(r"^```(\w*)\n(.*?)^```", text, re.DOTALL | re.MULTILINE)
    texts = [block for language, block in blocks if language not in ("", "sh")]
    return [document for text in texts for document in yaml.safe_load_all(text)]


def values_in(documents: list[dict]) -> dict:
    """Join the blocks of values. Each has top-level keys of its own."""
    return {key: value for document in documents if "kind" not in document for key, value in document.items()}


def only(documents, kind: str) -> dict:
    (found,) = (document for document in documents if document.get("kind") == kind)
    return found


def installation(helm: Helm) -> list[dict]:
    """Return the objects that the README's commands create."""
    readme = page("README.md").partition("## Install it")[2]
    (command,) = re.findall(r"^helm install (.*) --wait$", readme, re.MULTILINE)
    words = (CHART if word.startswith("oci://") else word for word in shlex.split(command))
    texts = [helm("template", *words, "--no-hooks")]
    texts += map(page, re.findall(r"^kubectl apply -f (\S+)", readme, re.MULTILINE))
    return [document for text in texts for document in objects(text).values()]


class Advised(Applications):
    """The README's installation, with the Deployment of the recommended set-up."""

    def __init__(self, installed: list[dict]):
        super().__init__(Cluster(len(NODES), 0, reporters=PARTS["reporter"]))
        for resource in ("ipaddresspools", "l2advertisements", "bgpadvertisements", "bgppeers"):
            self.lists[resource].clear()
        named = {f"{document['kind']}/{document['metadata']['name']}": document for document in installed}
        for part in PARTS:
            self._run_part(part, workload(named, part))
        pool = only(installed, "IPAddressPool")
        self.apply(pool | {"spec": pool["spec"] | {"addresses": [POOL]}}, only(installed, "L2Advertisement"))
        self.deploy(
            named["Deployment/nginx"], address=EXAMPLE_ADDRESS, service=named["Service/nginx"]["spec"]
        )
        self.deploy(only(examples(page("docs/guide/websites.md")), "Deployment"))

    def _run_part(self, part: str, made: dict) -> None:
        nodes = PARTS[part]
        template = made["spec"]["template"]
        count = len(nodes)
        status = {"replicas": count, "desiredNumberScheduled": count, "currentNumberScheduled": count}
        self.apply(made | {"status": status | {"updatedNumberScheduled": count}})
        for node in nodes:
            spec = template["spec"] | {"nodeName": node}
            self.put(
                "pods", f"{HOME}/{part}-{node}", template["metadata"]["labels"], spec=spec, status=_READY
            )

    def selected_pods(self, query: dict[str, str]) -> list[dict]:
        """Answer a list of Pods that has a label selector."""
        wanted = {tuple(term.split("=")) for term in query["labelSelector"].split(",")}
        return [pod for pod in self.lists["pods"].values() if wanted <= pod["metadata"]["labels"].items()]

    def apply(self, *documents: dict) -> None:
        for document in documents:
            meta = document["metadata"]
            key = f"{meta.get('namespace', 'default')}/{meta['name']}"
            body = {name: part for name, part in document.items() if name != "metadata"}
            stored = self.put(f"{document['kind'].lower()}s", key, meta.get("labels"), **body)
            stored["metadata"] |= meta

    def deploy(self, deployment: dict, **more) -> None:
        template = deployment["spec"]["template"]
        key = f"default/{deployment['metadata']['name']}"
        self.run(
            key, deployment["spec"]["replicas"], template["metadata"]["labels"], template["spec"], **more
        )

    def run(self, key: str, replicas: int, labels: dict, pod: dict, **more) -> None:
        """Add a Deployment and its Service. Its Pods go to different nodes, as the scheduler prefers."""
        self.add(key, *NODES[:replicas], labels=labels, pod=pod, **more)


def _traefik(cluster: Advised, namespace: str, values: dict) -> None:
    deployment = values.pop("deployment")
    flags = [*values.pop("additionalArguments")]
    for name, port in values.pop("ports").items():
        flags.append(f"--entryPoints.{name}.http.middlewares={','.join(port['http']['middlewares'])}")
    volumes = [{"name": "data", "emptyDir": {}}]
    mounts = [{"name": "data", "mountPath": "/data"}]
    extra = values.pop("volumes", [])
    providers = values.pop("providers", None)
    if providers:
        flags.append("--providers.file.directory=/etc/traefik/dynamic")
        extra.append({"name": "file-provider", "type": "configMap", "mountPath": "/etc/traefik/dynamic"})
    for volume in extra:
        volumes.append({"name": volume["name"], volume["type"]: {"name": volume["name"]}})
        mounts.append({"name": volume["name"], "mountPath": volume["mountPath"]})
    container = {"args": flags, "volumeMounts": mounts, "lifecycle": deployment["lifecycle"]}
    pod = {
        "containers": [container],
        "volumes": volumes,
        "topologySpreadConstraints": values.pop("topologySpreadConstraints"),
    }
    cluster.run(
        f"{namespace}/traefik", deployment["replicas"], {_NAME: "traefik"}, pod, address=FRONT_ADDRESS
    )
    cluster.apply(*values.pop("extraObjects", []))
    assert values == {}
    cluster.add_ingress(HOST, "default/shop", FRONT_ADDRESS)
    rule = {"match": f"Host(`www.{HOST}`)", "services": [{"name": "shop"}]}
    cluster.put("ingressroutes", "default/shop", spec={"entryPoints": ["websecure"], "routes": [rule]})


def traefik(cluster: Advised, text: str) -> None:
    _traefik(cluster, "traefik", values_in(examples(text)))


def k3s(cluster: Advised, text: str) -> None:
    documents = examples(text)
    values = values_in(documents) | yaml.safe_load(
        only(documents, "HelmChartConfig")["spec"]["valuesContent"]
    )
    for own_setting in ("disable", "etcd-arg"):
        del values[own_setting]
    _traefik(cluster, "kube-system", values)
    (replicas,) = re.findall(r"^kubectl scale deployment coredns .*--replicas=(\d+)$", text, re.MULTILINE)
    cluster.run("kube-system/coredns", int(replicas), {"k8s-app": "kube-dns"}, {})


def ingress_nginx(cluster: Advised, text: str) -> None:
    (values,) = values_in(examples(text)).values()
    arguments = values.pop("extraArgs")
    flags = [f"--{name}={value}" for name, value in arguments.items()]
    pod = {
        "containers": [{"args": flags}],
        "topologySpreadConstraints": values.pop("topologySpreadConstraints"),
    }
    labels = {_NAME: "ingress-nginx", "app.kubernetes.io/component": "controller"}
    cluster.run("ingress-nginx/controller", values.pop("replicaCount"), labels, pod, address=FRONT_ADDRESS)
    cluster.put("configmaps", "ingress-nginx/controller", data=values.pop("config"))
    assert values == {}
    cluster.add_ingress(HOST, "default/shop", FRONT_ADDRESS)


def envoy_gateway(cluster: Advised, text: str) -> None:
    documents = examples(text)
    (control,) = values_in(documents).values()
    cluster.run("envoy/gateway", control["replicas"], {"control-plane": "envoy-gateway"}, control["pod"])
    (proxy,) = only(documents, "EnvoyProxy")["spec"]["provider"]["kubernetes"].values()
    labels = {_NAME: "envoy", "app.kubernetes.io/managed-by": "envoy-gateway"}
    local = {"externalTrafficPolicy": "Local"}
    cluster.run("envoy/edge", proxy["replicas"], labels, proxy["pod"], address=FRONT_ADDRESS, service=local)
    cluster.put("gateways", "default/edge", status={"addresses": [{"value": FRONT_ADDRESS}]})
    cluster.apply(*(document for document in documents if "kind" in document))
