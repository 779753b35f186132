"""Each right of the viewer is taken away in turn, on a real API server with running speakers.

See docs/internals/commands.md#checks-that-cannot-look.
"""

from collections import Counter
from contextlib import asynccontextmanager
from itertools import product
from typing import NamedTuple

import anyio
import pytest
import yaml
from typer.testing import CliRunner

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.plan import API_ADDRESS
from chaos.lab.settings import LabSettings
from chaos.stage import Stage
from tests.kube.conftest import MANIFESTS, NAMESPACE
from tests.lab.support.doctor_faults import (
    annotate,
    config_map,
    metallb_webhook,
    patched,
    pool_with_the_api_servers_address,
    service_lb,
)
from tests.lab.support.doctor_lab import WEB, doctor, tcp_service
from tests.lab.support.services import resource
from vipring.cli import app

pytestmark = [pytest.mark.slow(seconds=20), pytest.mark.timeout(600)]

RBAC = "rbac.authorization.k8s.io"
GATEWAY_API = "gateway.networking.k8s.io"
KINDS = {
    "traefik.io/v1alpha1": ("IngressRoute", "Middleware", "TraefikService", "IngressRouteTCP"),
    f"{GATEWAY_API}/v1": ("Gateway", "HTTPRoute", "GRPCRoute"),
    "cilium.io/v2": ("CiliumLoadBalancerIPPool",),
    "cilium.io/v2alpha1": ("CiliumL2AnnouncementPolicy",),
}
"""The kinds of other programs that this cluster has."""


class Right(NamedTuple):
    """`role` is ClusterRole or Role. `name` is empty for all objects of the resource."""

    role: str
    group: str
    resource: str
    verb: str
    name: str


RIGHTS = [
    Right(role["kind"], *parts)
    for role in yaml.safe_load_all((MANIFESTS / "viewer.yaml").read_text())
    for rule in role["rules"]
    for parts in product(rule["apiGroups"], rule["resources"], rule["verbs"], rule.get("resourceNames", [""]))
]


def thing(version, kind, name, namespace="default", **body):
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **body}


def plural_of(kind):
    name = kind.lower()
    if name.endswith("cy"):
        return f"{name[:-1]}ies"
    return name + ("es" if name.endswith("s") else "s")


@asynccontextmanager
async def created(lab, *objects):
    """Create objects of any kind for the duration of the block."""
    await lab.apply(objects)
    try:
        yield
    finally:
        for each in objects:
            version, metadata = each["apiVersion"], each["metadata"]
            root = f"/apis/{version}" if "/" in version else "/api/v1"
            within = f"/namespaces/{metadata['namespace']}" if "namespace" in metadata else ""
            await lab.api.delete(f"{root}{within}/{plural_of(each['kind'])}/{metadata['name']}")


def crd(api_version, kind):
    group, version = api_version.split("/")
    plural = plural_of(kind)
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Cluster" if group == "cilium.io" else "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
    }
    found = thing("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{plural}.{group}", "", spec=spec)
    found["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, for a test"}
    return found


async def create_user(lab, name, rights):
    """Create a service account with these rights, and return its kubeconfig."""
    objects = [thing("v1", "ServiceAccount", name)]
    for kind, namespace in (("ClusterRole", ""), ("Role", NAMESPACE)):
        rules = [
            {"apiGroups": [each.group], "resources": [each.resource], "verbs": [each.verb]}
            | ({"resourceNames": [each.name]} if each.name else {})
            for each in rights
            if each.role == kind
        ]
        binding = {
            "roleRef": {"apiGroup": RBAC, "kind": kind, "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": "default"}],
        }
        objects += [
            thing(f"{RBAC}/v1", kind, name, namespace, rules=rules),
            thing(f"{RBAC}/v1", f"{kind}Binding", name, namespace, **binding),
        ]
    await lab.apply(objects)
    request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
    token = await lab.api.create(f"/api/v1/namespaces/default/serviceaccounts/{name}/token", request, dict)
    config = yaml.safe_load(lab.kubeconfig.read_text())
    config["users"][0]["user"] = {"token": token["status"]["token"]}
    path = lab.run_dir / f"kubeconfig-{name}"
    path.write_text(yaml.safe_dump(config))
    return path


@pytest.fixture(scope="module")
async def lab():
    """An ingress controller runs on each node. The Service `shop` has one Pod, and no route leads to it."""
    async with Lab(settings=LabSettings(kubernetes="real")) as lab:
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(install.manifest("crds.yaml"))
        await lab.apply([crd(version, kind) for version, kinds in KINDS.items() for kind in kinds])
        pods = [install.echo_pod(node) for node in lab.nodes]
        for pod in pods:
            pod["metadata"]["labels"]["app.kubernetes.io/name"] = "traefik"
        pods[1]["metadata"]["labels"]["app"] = "shop"
        await lab.apply(
            [
                install.secret(install.random_key()),
                resource("IPAddressPool", "lan", addresses=["198.18.1.0/24"]),
                resource("L2Advertisement", "lan"),
                *pods,
                tcp_service("web", WEB),
                tcp_service("shop", type="ClusterIP", selector={"app": "shop"}),
            ]
        )
        await lab.apply(install.manifest("vipring.yaml"))
        await Stage(lab).ring_is(lab.nodes, 120)
        yield lab


@pytest.fixture(scope="module")
async def users(lab):
    """The kubeconfigs by the right that they lack. The whole viewer's is under None."""
    return {
        lacking: await create_user(lab, f"viewer-{number}", [each for each in RIGHTS if each != lacking])
        for number, lacking in enumerate([*RIGHTS, None])
    }


async def run(lab, words, kubeconfig):
    """A command's exit status and output. Only the client may connect to Services."""
    if "--connect" in words:
        code, text, errors = await doctor(lab, "--connect", kubeconfig=kubeconfig)
        return code, text + errors
    asked = [*words.split(), f"--kubeconfig={kubeconfig}"]
    done = await anyio.to_thread.run_sync(lambda: CliRunner().invoke(app, asked, catch_exceptions=False))
    return done.exit_code, done.output


async def until_exits(lab, words, code):
    """Wait until an administrator gets this exit status."""
    said = None
    with anyio.move_on_after(90):
        while (said := await run(lab, words, lab.kubeconfig))[0] != code:  # noqa: ASYNC110
            await anyio.sleep(0.5)
        return
    raise AssertionError(f"`{words}` does not exit with {code}: {said}")


def route(kind):
    backend = {"name": "shop", "port": install.ECHO_PORT}
    if kind == "Ingress":
        default = {"service": {"name": "shop", "port": {"number": install.ECHO_PORT}}}
        rule = {
            "host": "shop.example",
            "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": default}]},
        }
        return [thing("networking.k8s.io/v1", kind, "shop", spec={"rules": [rule]})]
    if kind == "HTTPRoute":
        listener = {"name": "http", "port": 80, "protocol": "HTTP"}
        spec = {
            "parentRefs": [{"name": "web"}],
            "hostnames": ["shop.example"],
            "rules": [{"backendRefs": [backend]}],
        }
        return [
            thing(
                f"{GATEWAY_API}/v1",
                "Gateway",
                "web",
                spec={"gatewayClassName": "traefik", "listeners": [listener]},
                status={"addresses": [{"value": WEB}]},
            ),
            thing(f"{GATEWAY_API}/v1", kind, "shop", spec=spec),
        ]
    rule = {"match": "Host(`shop.example`)", "services": [{"name": "shop", "kind": "TraefikService"}]}
    return [
        thing("traefik.io/v1alpha1", kind, "shop", spec={"routes": [rule]}),
        thing("traefik.io/v1alpha1", "TraefikService", "shop", spec={"weighted": {"services": [backend]}}),
    ]


def webhook():
    found = metallb_webhook()
    (hook,) = found["webhooks"]
    hook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hook["rules"][0] |= {"apiVersions": ["v1beta1"], "operations": ["CREATE"]}
    return found


def adding(*objects):
    return lambda lab: created(lab, *objects)


def kube_vip(lab):
    return asynccontextmanager(pool_with_the_api_servers_address)(lab)


def kubeadm(lab):
    text = f"controlPlaneEndpoint: {API_ADDRESS}:6443\n"
    return created(lab, config_map("kube-system", "kubeadm-config", ClusterConfiguration=text))


@asynccontextmanager
async def network_plugin(lab, source="kubernetes-services-endpoint"):
    """A Pod on a control-plane node gets the API server's address from the ConfigMap `source`."""
    container = {"name": "plugin", "image": "missing:1", "envFrom": [{"configMapRef": {"name": source}}]}
    spec = {"nodeName": "n1", "terminationGracePeriodSeconds": 0, "containers": [container]}
    label, unlabel = (
        {"metadata": {"labels": {"node-role.kubernetes.io/control-plane": v}}} for v in ("", None)
    )
    async with (
        patched(lab, "/api/v1/nodes/n1", label, unlabel),
        created(
            lab,
            config_map("kube-system", source, KUBERNETES_SERVICE_HOST=str(API_ADDRESS)),
            thing("v1", "Pod", source, "kube-system", spec=spec),
        ),
    ):
        yield


PLANNED = f"doctor --pre --api-address {API_ADDRESS}"
"""The lab's certificate has this address, so that it causes no finding."""
FORECAST = "forecast --max-outage 2m"
FAULTS = {
    "unknown pool": ("status", adding(annotate(tcp_service("lost"), "nowhere"))),
    "invalid pool": ("plan --live", adding(resource("IPAddressPool", "twin", addresses=["198.18.1.0/25"]))),
    "Cilium's pool": ("doctor", adding(thing("cilium.io/v2", "CiliumLoadBalancerIPPool", "theirs", ""))),
    "Cilium's policy": (
        "doctor",
        adding(
            thing(
                "cilium.io/v2alpha1",
                "CiliumL2AnnouncementPolicy",
                "theirs",
                "",
                spec={"loadBalancerIPs": True},
            )
        ),
    ),
    "kube-vip": ("doctor", kube_vip),
    "ServiceLB": ("doctor --pre", adding(service_lb())),
    "webhook": ("doctor --pre", adding(webhook())),
    "kubeadm": (PLANNED, kubeadm),
    "network plugin": (PLANNED, network_plugin),
    **{kind: (FORECAST, adding(*route(kind))) for kind in ("Ingress", "HTTPRoute", "IngressRoute")},
    "closed port": (
        "doctor --connect",
        adding(
            tcp_service(
                "deaf", ports=[{"port": 80, "targetPort": 8}], loadBalancerSourceRanges=["198.18.0.0/24"]
            )
        ),
    ),
}


@pytest.mark.parametrize("name", FAULTS)
async def test_without_a_right_a_command_still_finds_the_fault_or_names_that_right(lab, users, name):
    """Each fault is the only one, so that no other can give the exit status."""
    words, inject = FAULTS[name]
    await until_exits(lab, words, 0)
    code, text = await run(lab, words, users[None])
    assert code == 0, text
    async with inject(lab):
        await until_exits(lab, words, 1)
        said = {lacking: await run(lab, words, kubeconfig) for lacking, kubeconfig in users.items()}
    print(f"`{words}`: {Counter(code for code, _ in said.values())}")
    print("2 without", *(f"{each.verb}:{each.resource}" for each in RIGHTS if said[each][0] == 2))
    assert said.pop(None)[0] == 1
    wrong = [
        f"{code} without {lacking}:\n{text}"
        for lacking, (code, text) in said.items()
        if code != 1 and (code != 2 or lacking.resource not in text)
    ]
    assert not wrong, "\n".join(wrong)


async def test_a_config_map_outside_the_viewers_roles_is_named(lab, users):
    await until_exits(lab, PLANNED, 0)
    granted = await create_user(
        lab, "granted", [*RIGHTS, Right("ClusterRole", "", "configmaps", "get", "own")]
    )
    async with network_plugin(lab, "own"):
        await until_exits(lab, PLANNED, 1)
        code, text = await run(lab, PLANNED, users[None])
        assert (code, 'configmaps "own"' in text) == (2, True), text
        assert (await run(lab, PLANNED, granted))[0] == 1
