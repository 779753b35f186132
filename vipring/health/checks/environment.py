"""Checks of how vipring is installed, and of what runs beside it. Pure."""

from collections.abc import Iterator
from typing import Final

from cluster.classes import is_served
from cluster.text import few
from vipring.health.catalog import Finding, finding
from vipring.health.catalog.kinds import Severity
from vipring.health.checks.speakers import without_relay
from vipring.health.checks.strictarp import check_strict_arp, needs_kube_proxy
from vipring.health.inspection import Balancer, Inspection
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import grouped, of_nodes, of_services
from vipring.kube.finalizers import stuck

METALLB: Final = "MetalLB"
VIPRING: Final = "vipring"
SERVICE_LB: Final = "k3s ServiceLB"
CILIUM: Final = "Cilium"
CILIUM_LAYER2: Final = "Cilium's L2 announcements"
STRICT_ARP: Final = "kube-proxy's strictARP"
BALANCERS: Final = "other load balancers"
WEBHOOKS_CHECK: Final = "leftover webhooks"
SINGLE_NODES: Final = "Services on a single node"
INGRESS_BACKENDS: Final = "Services behind an Ingress"
INGRESS_CONTROLLERS: Final = "ingress controllers"
API_HOSTS: Final = "who needs the API servers' address"
CERTIFICATE: Final = "the API server's certificate"
"""STRICT_ARP to CERTIFICATE are the names under which `doctor` reports checks that it could not run."""
_GET_RIGHTS: Final = "run doctor as a user who may read these objects, or make this check by hand"
_READ_CERTIFICATE: Final = (
    "use a kubeconfig that connects to an API server directly and verifies its certificate, "
    "or check by hand that the certificate has the API servers' address"
)
_RIVAL_CAUSES: Final = {
    CILIUM: (
        "any pool of Cilium, even a disabled one, makes Cilium remove other addresses from Services without a class"
    ),
    CILIUM_LAYER2: "this policy makes Cilium announce vipring's addresses too, so two nodes may answer for one",
}
_BESIDE_CLASS: Final = (
    "ServiceLB empties a Service's status at each change of its endpoints, whatever the Service's class, "
    "so the address drops out for a moment"
)
_RIVAL_REMEDIES: Final = {
    SERVICE_LB: "start k3s with --disable=servicelb, or RKE2 without --enable-servicelb",
    CILIUM: (
        "delete all of Cilium's pools, or give vipring and its Services a loadBalancerClass; "
        "see docs/reference/platforms.md#ebpf-proxies"
    ),
    CILIUM_LAYER2: "delete the policy, or give it a serviceSelector that leaves vipring's Services out",
}


def check_environment(snapshot: Snapshot) -> Iterator[Finding]:
    """Check the installation's settings and other software in the cluster. Most checks need doctor's extra data."""
    seen = snapshot.inspection or Inspection()
    yield from _obstacles(seen)
    yield from _other_balancers(snapshot, seen)
    yield from _stuck_deletions(snapshot)
    yield from _kube_vip(seen)
    yield from _webhooks(seen)
    yield from _cpu_limits(seen)
    yield from _versions(snapshot)
    yield from _relay_off(snapshot)
    yield from check_strict_arp(snapshot)
    yield from _unchecked(snapshot, seen)


def _unchecked(snapshot: Snapshot, seen: Inspection) -> Iterator[Finding]:
    unchecked = dict(seen.unchecked)
    if not needs_kube_proxy(snapshot):
        # The check of a planned address needs kube-proxy's mode too.
        if not seen.planned_api_address:
            unchecked.pop(STRICT_ARP, None)
    elif snapshot.inspection is not None and seen.kube_proxy is None and STRICT_ARP not in unchecked:
        why = "kube-system has no ConfigMap or Pod of kube-proxy"
        yield not_checked(STRICT_ARP, why, "if kube-proxy runs in IPVS mode, check that strictARP is true")
    for why, checks in grouped((why, check) for check, why in unchecked.items()):
        needed = any(_is_needed(check, seen) for check in checks)
        remedy = _READ_CERTIFICATE if list(checks) == [CERTIFICATE] else _GET_RIGHTS
        yield not_checked(", ".join(checks), why, remedy, severity="warning" if needed else "note")


def _is_needed(check: str, seen: Inspection) -> bool:
    """Whether the health is unknown without this check. That is not so for those that only give advice."""
    if check == CERTIFICATE:
        # Behind a proxy no right shows the certificate, so only a user who asks for this check must hear of it.
        return bool(seen.planned_api_address)
    return check not in {SINGLE_NODES, INGRESS_BACKENDS, INGRESS_CONTROLLERS}


def not_checked(
    what: str,
    why: str,
    remedy: str = _GET_RIGHTS,
    *,
    severity: Severity = "note",
) -> Finding:
    """The finding of a check that could not be made. As a warning, it makes the health unknown."""
    return finding("NotChecked", what, why, remedy, severity=severity)


def _obstacles(seen: Inspection) -> Iterator[Finding]:
    for obstacle in seen.obstacles:
        yield finding(
            "CannotInstall", "cluster", obstacle, "upgrade Kubernetes, or configure vipring by its ConfigMap"
        )
    if seen.before_install:
        for namespace in sorted(
            {balancer.namespace for balancer in seen.balancers if balancer.product == METALLB}
        ):
            yield finding(
                "CannotInstall",
                f"namespace {namespace}",
                "MetalLB runs there, and its speakers use the same ports",
                f"replace it in place: `vipring migrate -n {namespace} --dry-run` shows how",
            )


def _is_own(balancer: Balancer, snapshot: Snapshot) -> bool:
    return (balancer.product, balancer.namespace) == (VIPRING, snapshot.namespace)


def _own_classes(snapshot: Snapshot, seen: Inspection) -> set[str]:
    """The classes that this installation serves. "" stands for the Services without one."""
    return {balancer.lb_class for balancer in seen.balancers if _is_own(balancer, snapshot)} or {""}


def _rivals(snapshot: Snapshot, seen: Inspection) -> Iterator[Balancer]:
    """Yield other load balancers that write to vipring's Services, except a MetalLB that vipring replaces."""
    classes = _own_classes(snapshot, seen)
    migrating = any(speaker.pod and speaker.pod.metallb for speaker in snapshot.speakers)
    for balancer in seen.balancers:
        replaced = seen.before_install or (migrating and balancer.namespace == snapshot.namespace)
        if (
            not _is_own(balancer, snapshot)
            and (balancer.lb_class in classes or balancer.product == SERVICE_LB)
            and not (balancer.product == METALLB and replaced)
        ):
            yield balancer


def _other_balancers(snapshot: Snapshot, seen: Inspection) -> Iterator[Finding]:
    leader = snapshot.leader()
    contested = leader.contested if leader else {}
    rivals = grouped(
        (balancer.product, f"{balancer.kind} {balancer.namespace}/{balancer.name}".replace(" /", " "))
        for balancer in _rivals(snapshot, seen)
    )
    writes = f"overwrites the status of {few(contested)}"
    remedy = "disable it, or separate the two by loadBalancerClass"
    has_class = "" not in _own_classes(snapshot, seen)
    for product, objects in rivals:
        beside_class = product == SERVICE_LB and has_class
        usual_cause = _RIVAL_CAUSES.get(product, f"{product} serves the same Services")
        cause = _BESIDE_CLASS if beside_class else usual_cause
        yield finding(
            "OtherLoadBalancer",
            few(objects),
            f"{cause}, and something {writes}" if contested else cause,
            _RIVAL_REMEDIES.get(product, remedy),
            services=contested,
            severity="note" if beside_class and not contested else None,
        )
    if contested and not rivals:
        written = few(sorted({address for addresses in contested.values() for address in addresses}))
        cause = f"another load balancer {writes} with {written or 'nothing'}"
        yield of_services("OtherLoadBalancer", [*contested], cause, remedy)


def _stuck_deletions(snapshot: Snapshot) -> Iterator[Finding]:
    """Report vipring's Services that another load balancer's finalizer keeps from being deleted."""
    classes = {controller.pod.lb_class or "" for controller in snapshot.controllers} or {""}
    waits = (
        (service.key, snapshot.age_s(service.cleanup_since))
        for service in snapshot.services
        if service.cleanup_since and any(is_served(service.lb_class, lb_class) for lb_class in classes)
    )
    for services, cause, remedy in stuck(waits, (node.cloud for node in snapshot.nodes)):
        yield of_services("OtherLoadBalancer", services, cause, remedy, severity="note")


def _kube_vip(seen: Inspection) -> Iterator[Finding]:
    for vip in seen.pooled_vips:
        yield finding(
            "KubeVipInPool",
            f"pool {vip.pool}",
            f"it contains kube-vip's address {vip.address}, so a Service could take the API servers' address",
            f"take {vip.address} out of the pool",
        )


def _webhooks(seen: Inspection) -> Iterator[Finding]:
    served = {balancer.namespace for balancer in seen.balancers if balancer.product == METALLB}
    for hook in seen.webhooks:
        if hook.namespace in served:
            continue
        if BALANCERS in seen.unchecked:
            yield not_checked(f"webhook {hook.name}", "whether a MetalLB serves it is unknown")
            continue
        if hook.conversion:
            what = f"CustomResourceDefinition {hook.name}"
            effect = "reading or writing these resources can fail"
            patch = '{"spec":{"conversion":{"strategy":"None","webhook":null}}}'
            command = f"kubectl patch crd {hook.name} --type=merge -p '{patch}'"
        else:
            what = f"ValidatingWebhookConfiguration {hook.name}"
            effect = "changes to metallb.io resources fail"
            command = f"kubectl delete validatingwebhookconfiguration {hook.name}"
        cause = f"it calls MetalLB's webhook in {hook.namespace}, where no MetalLB runs: {effect}"
        yield finding("LeftoverWebhook", what, cause, f"run `{command}`")


def _cpu_limits(seen: Inspection) -> Iterator[Finding]:
    if nodes := sorted(seen.cpu_limits):
        limits = few(sorted(set(seen.cpu_limits.values())))
        yield of_nodes(
            "CpuLimit",
            nodes,
            f"the speaker has a CPU limit of {limits}: while throttled, it can be taken for dead",
            "remove resources.limits.cpu from the DaemonSet, or the default from the namespace's LimitRange",
        )


def _versions(snapshot: Snapshot) -> Iterator[Finding]:
    """Report mixed versions. The speakers' images are compared too, because builds of one version can differ."""
    speakers = [
        speaker for speaker in snapshot.speakers if speaker.status or (speaker.pod and speaker.pod.metallb)
    ]
    images = len({speaker.pod.image for speaker in speakers if speaker.pod}) > 1
    groups = grouped(
        (
            speaker.pod.image
            if speaker.pod and images
            else speaker.status.version
            if speaker.status
            else METALLB,
            speaker.node,
        )
        for speaker in speakers
    )
    remedy = f"let the update finish; if it has stopped, see `kubectl get pods -n {snapshot.namespace}`"
    ours = {speaker.status.version for speaker in speakers if speaker.status}
    if len(groups) > 1:
        cause = "; ".join(f"{version} on {few(nodes)}" for version, nodes in groups[:3])
        fewer = [node for _, nodes in groups[1:] for node in nodes]
        yield of_nodes("MixedVersions", fewer, f"the speakers' versions differ: {cause}", remedy)
        return
    versions = {
        "controller": {controller.status.version for controller in snapshot.controllers if controller.status},
        "reporter": {reporter.status.version for reporter in snapshot.reporters if reporter.status},
    }
    for process, theirs in versions.items():
        if ours and (others := theirs - ours):
            cause = f"a {process} runs {few(sorted(others))}, but the speakers run {few(sorted(ours))}"
            yield finding("MixedVersions", process, cause, remedy)


def _relay_off(snapshot: Snapshot) -> Iterator[Finding]:
    if nodes := sorted(
        node for node, status in snapshot.heard().items() if status.relay and status.relay.state == "off"
    ):
        yield of_nodes(
            "RelayOff",
            nodes,
            f"the relay is off, so {without_relay(snapshot)}",
            "set the chart's speaker.relay=auto and speaker.netAdmin=true, or remove --relay=off or VIPRING_RELAY",
        )
