"""Makes speakers, controllers and the reporter send every kind of request, to compare those with their rights."""

import anyio

from tests.chart.helm import container, of_kind
from tests.simulation.options.router import ASN, ibgp_router

SECURE_PORT = 9120

# Rights that no request of the tour needs, by their reason.
REVIEWS = {"ClusterRole create tokenreviews", "ClusterRole create subjectaccessreviews"}
"""Without the HTTPS port. They let a flag alone open that port."""
BESIDE_METALLB = {
    "ClusterRole list endpoints",
    "ClusterRole watch endpoints",
    "ClusterRole get endpointslices",
}
"""MetalLB's speakers run under the same account until the last one is replaced."""
FOR_OPENSHIFT = {"ClusterRole create endpointslices/restricted"}
"""OpenShift demands it of whoever changes a slice. The admission policies recognise the reporter by it."""


def unused_rights(cluster, program):
    """The rights of the program's account that none of its requests has needed, as `KIND VERB RESOURCE`."""
    account = cluster.account(program)
    unused = set(cluster.api.rights[account])
    for request in cluster.api.granted:
        if request.account == account:
            covering = set(filter(request.is_covered_by, cluster.api.rights[account]))
            # A ClusterRole's right is not needed for what a Role grants too.
            unused -= {right for right in covering if right[0] == "Role"} or covering
    return {f"{kind} {verb} {resource}" for kind, _, resource, verb, _ in unused}


async def tour(cluster, **service_spec):
    """Run all that is installed. `service_spec` has further fields for the Services."""
    has_reporter = any(name.endswith("reporter") for name in of_kind(cluster.installed, "Deployment"))
    _configure(cluster)
    cluster.add_service("web", **service_spec)
    async with ibgp_router(cluster):
        leader = cluster.start("controller")
        # While no speaker runs, the controller looks for the reason.
        await cluster.until(
            lambda: any((asked.verb, asked.resource) == ("list", "events") for asked in cluster.api.granted)
        )
        speakers = await cluster.start_speakers()
        cluster.start("controller", node="n2")
        if has_reporter:
            reporter = cluster.start("reporter")
            await cluster.until(reporter.is_ready, poll_s=1)
        await _scrape_by_https(cluster)
        await _disturb_the_service(cluster, service_spec)
        await _fail_twice(cluster)
        await speakers["n1"].terminate()
        await leader.terminate()


def _configure(cluster):
    """Create an object of each kind, and use the fields that need further kinds."""
    cluster.put("Namespace", "default", metadata={"labels": {"served": "true"}})
    selected = {"namespaceSelectors": [{"matchLabels": {"served": "true"}}]}
    cluster.add_pool()
    cluster.put(
        "IPAddressPool", "selected", spec={"addresses": ["198.18.2.0/28"], "serviceAllocation": selected}
    )
    # These lack the labels by which their writers list them, so they must be deleted and created again.
    for name in ("controller", "speaker-n1"):
        cluster.put("ConfigurationState", name)
    cluster.put("BFDProfile", "fast", spec={})
    cluster.put("Community", "named", spec={"communities": [{"name": "quiet", "value": "65535:65282"}]})
    cluster.put("Secret", "password", type="kubernetes.io/basic-auth", data={"password": "c2VjcmV0"})
    # These two conflict only if a Node has that label.
    peer = {"myASN": ASN, "peerASN": ASN, "peerAddress": "127.0.0.1", "passwordSecret": {"name": "password"}}
    for name in ("first", "second"):
        cluster.put("BGPPeer", name, spec=peer | {"nodeSelectors": [{"matchLabels": {"rack": "none"}}]})


async def _scrape_by_https(cluster):
    for process in cluster.processes:
        ports = container(cluster.installed, process.program)["ports"]
        if any(port["containerPort"] == SECURE_PORT for port in ports):
            assert (await process.get("/metrics", port=SECURE_PORT, scheme="https", token="any")).is_success


async def _disturb_the_service(cluster, service_spec):
    """Another controller adds an address, and then the Service stops being a LoadBalancer. Repeats patch an Event."""
    own = {"ip": cluster.address_of("default/web")}

    def is_corrected():
        return len(cluster.find("Service", "default/web")["status"]["loadBalancer"]["ingress"]) == 1

    for _ in range(2):
        cluster.put(
            "Service", "default/web", status={"loadBalancer": {"ingress": [own, {"ip": "198.18.9.9"}]}}
        )
        await cluster.until(is_corrected)
    for _ in range(2):
        cluster.put("Service", "default/web", spec={"type": "ClusterIP"})
        await anyio.sleep(3)
        cluster.put("Service", "default/web", spec={"type": "LoadBalancer", **service_spec})
        await anyio.sleep(3)


async def _fail_twice(cluster):
    for _ in range(2):
        cluster.cut_power("n3")
        await anyio.sleep(5)
        cluster.dead.clear()
        await cluster.start_speakers(nodes=["n3"])
        await anyio.sleep(5)
