"""The largest objects that the real API server stores harm no other namespace.

Speakers also watch only their own Services.
"""

import subprocess
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage, until
from cluster.objects import Service
from tests.kube.configured import Cluster

CAP = 256 * 2**20
"""The chart's memory limit for a speaker."""
SERVICES = "/api/v1/namespaces/tenant/services"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/tenant/endpointslices"
# Python takes four bytes for each character of a text with this first one. All annotations of an object may have
# 256 KiB.
NOTE = "\N{ROCKET}" + "x" * (256 * 1024 - len("note") - 4)


def service(name, kind, annotations=None, labels=None, **spec):
    spec |= {"clusterIP": "None"} if kind == "ClusterIP" else {"allocateLoadBalancerNodePorts": False}
    metadata = {"name": name, "annotations": annotations or {}, "labels": labels or {}}
    return {"metadata": metadata, "spec": {"type": kind, "ports": [{"port": 80}], **spec}}


def full_slice(number):
    endpoints = [
        {"addresses": [f"198.19.{200 + each // 250}.{each % 250 + 1}"], "nodeName": f"x{number}-{each}"}
        for each in range(1000)
    ]
    # kube-proxy leaves a slice with this label alone, and would need minutes for its rules.
    labels = {"kubernetes.io/service-name": "wide", "service.kubernetes.io/service-proxy-name": "none"}
    return {
        "metadata": {"name": f"wide-{number}", "labels": labels},
        "addressType": "IPv4",
        "endpoints": endpoints,
    }


def children(pid):
    found = []
    with suppress(OSError):
        for task in Path(f"/proc/{pid}/task").iterdir():
            # A thread may end meanwhile.
            with suppress(OSError):
                found += map(int, (task / "children").read_text().split())
    return found


def containers(pid="self"):
    """The lab's speakers and controllers, each as the set of its processes."""
    found = set()
    for child in children(pid):
        with suppress(OSError):
            is_ours = Path(f"/proc/{child}/cmdline").read_bytes().split(b"\0")[1:4] == [
                b"-P",
                b"-m",
                b"vipring",
            ]
            found |= {frozenset((child, *children(child)))} if is_ours else containers(child)
    return found


def status(pid, field):
    return Path(f"/proc/{pid}/status").read_text().partition(f"\n{field}:")[2].split()[0]


def cap_memory(ending=frozenset()):
    """The lab has no cgroups, so each process gets the cap as a limit on its data.

    `peak` adds up the processes of a container.

    Containers with a process of `ending` are left out, because they may be gone before the limit is set.
    """
    found = {pids for pids in containers() if pids.isdisjoint(ending)}
    for pid in set().union(*found):
        owner = {"user": int(status(pid, "Uid")), "group": int(status(pid, "Gid"))}
        subprocess.run(["prlimit", f"--pid={pid}", f"--data={CAP}"], check=True, **owner)
    return found


def peak(found):
    """The largest sum of a container's peak resident sizes. It counts shared pages several times."""
    return max(sum(int(status(pid, "VmHWM")) * 1024 for pid in pids) for pids in found)


@pytest.mark.timeout(1200)
@pytest.mark.parametrize(
    ("annotated", "slices"), [(80, 6), pytest.param(1000, 100, marks=pytest.mark.slow(seconds=240))]
)
async def test_a_tenants_largest_objects_harm_only_themselves(annotated, slices):
    async with Lab(2, settings=LabSettings(kubernetes="real", ipv6=False)) as lab:
        stage = Stage(lab)
        cluster = Cluster(lab)
        for name in ("namespace.yaml", "vipring.yaml"):
            await lab.apply(install.manifest(name))
        await lab.apply(install.secret(install.random_key()))
        await lab.apply(install.pool_config())
        await lab.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "tenant"}})
        await lab.apply(install.echo_objects(stage.nodes, {"web": ()}))
        await stage.ring_is(stage.nodes, 90)
        await stage.external_ips(["web"], 60)
        before = cap_memory()
        assert len(before) == 4, "two speakers and two controllers"

        async def create(path, body):
            await lab.api.create(path, body, msgspec.Raw)

        async def answers(name, namespace="default"):
            async def known():
                stored = await lab.api.get(f"/api/v1/namespaces/{namespace}/services/{name}", Service)
                ingress = stored.status.load_balancer.ingress
                return bool(ingress) and "lladdr" in await cluster.resolve_afresh(ingress[0].ip)

            await until(f"{name} has no address that answers", known, 120)

        await create(
            SERVICES, service("wide", "LoadBalancer", labels={f"k{each}": "" for each in range(300)})
        )
        for number in range(slices):
            await create(SLICES, full_slice(number))
        await answers("wide", "tenant")
        # Every other one is a LoadBalancer, which speakers must read too. None of those gets an address.
        nowhere = {"loadBalancerIP": "nowhere"}
        for number in range(annotated):
            kind = "LoadBalancer" if number % 2 else "ClusterIP"
            await create(SERVICES, service(f"note-{number}", kind, {"note": NOTE}, **nowhere))
        # The API server does not check this field, and serves each of these bytes as six.
        for number in range(3):
            await create(SERVICES, service(f"field-{number}", "LoadBalancer", loadBalancerIP="<" * 1_500_000))
        # The API server keeps a writer's own managedFields, and allows 10,000 levels in them.
        fields = msgspec.Raw(b'{"f:a":' * 9000 + b"{}" + b"}" * 9000)
        manager = {
            "manager": "m",
            "operation": "Update",
            "apiVersion": "v1",
            "fieldsType": "FieldsV1",
            "fieldsV1": fields,
        }
        deep = service("deep", "LoadBalancer")
        await create(SERVICES, deep | {"metadata": {"name": "deep", "managedFields": [manager]}})
        await lab.apply([install.echo_service("new")])
        await answers("new")
        assert containers() == before
        print(f"watching: at most {peak(before) / 2**20:.0f} MiB in a container")
        assert peak(before) < CAP

        for node in stage.nodes:
            await lab.kill(node, "speaker")
        await lab.api.delete(
            f"/api/v1/namespaces/{install.NAMESPACE}/pods", labelSelector="component=controller"
        )
        old = set().union(*before)

        async def cap_and_check_restart():
            now = cap_memory(ending=old)
            return len(now) == 4 and now == containers()

        await until("the processes do not start again", cap_and_check_restart, 120)
        await lab.apply([install.echo_service("later")])
        assert (await lab.api.get(f"{SERVICES}/deep", Service)).status.load_balancer.ingress
        for name in ("web", "later"):
            await answers(name)
        await answers("wide", "tenant")
        print(f"listing: at most {peak(containers()) / 2**20:.0f} MiB in a container")
        assert peak(containers()) < CAP

        findings = (await cluster.vipring("status"))["findings"]
        named = [
            (each["services"], each["cause"].split(",")[0])
            for each in findings
            if each["id"] == "ServiceTooLarge"
        ]
        assert named == [
            (["tenant/wide"], "it has more than 256 labels"),
            (["tenant/wide"], "it has more than 5"),
        ]
        explained = (await cluster.vipring("explain", "tenant/note-0"))["service"]
        assert (explained["problem"], explained["type"]) == ("notLoadBalancer", "ClusterIP")
