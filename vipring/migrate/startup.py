"""Refuses a move whose new Pods could not start, because that would show only after MetalLB's controller has gone.

The chart refuses the same for its values, in templates/_refusals.tpl. Pure.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from cluster.text import shown
from speaker.options import SECRET_FILE
from vipring.daemon.flags import (
    controller_parser,
    parse_controller,
    parse_process,
    parse_speaker,
    speaker_parser,
)
from vipring.daemon.flagvalues import FlagError
from vipring.kube.objects import Ref, Store, Tree, at, of_kind
from vipring.kube.scheduling import PlacedNode
from vipring.migrate import values
from vipring.migrate.architectures import placement_of
from vipring.migrate.workloads import Workload, controller_in

_LOOPBACK: Final = re.compile(r"localhost|127\.[0-9.]+|::1")
_ANY_FIELD: Final = "192.0.2.1"
"""Stands for a value that only the kubelet knows. It is valid as a name and as an address."""
_NAME_OR_ADDRESS: Final = re.compile(r"metadata\.(name|namespace|uid)|spec\.nodeName|status\.(host|pod)IPs?")
"""Matches the fields of a Pod for which `_ANY_FIELD` can stand. A label or an annotation may hold anything."""


def refusals(cluster: Store, speaker: Workload, controller: Workload) -> Iterator[str]:
    """Yield the reasons why the Pods of these workloads, as `vipring migrate` has converted them, could not start."""
    yield from _edits(
        speaker, *_of_speakers_user(speaker), *_of_raw_sockets(cluster, speaker), *_of_ports(speaker)
    )
    yield from _edits(controller, *_of_controllers_user(cluster, controller))
    yield from _of_ring_secret(cluster, speaker)


def _edits(new: Workload, *problems: str) -> Iterator[str]:
    """Yield each of the workload's problems, and those of its flags, with the command that changes it."""
    kind, namespace, name = new.ref
    for problem in (*problems, *of_flags(new)):
        yield f"{new.ref}: {problem}, with `kubectl edit {kind.lower()} {name} -n {namespace}`"


def _contexts(workload: Workload) -> dict[str, Tree]:
    """The two security contexts, by a name for the user. A field of the second overrides that of the first."""
    return {
        "the Pod's securityContext": at(workload.pod, "securityContext"),
        f"the securityContext of the container {workload.container['name']}": at(
            workload.container, "securityContext"
        ),
    }


def _effective(workload: Workload, key: str) -> object:
    given = (context.get(key) for context in reversed(_contexts(workload).values()))
    return next((value for value in given if value is not None), None)


def _of_speakers_user(new: Workload) -> Iterator[str]:
    keys = [key for key in ("runAsNonRoot", "runAsUser") if _effective(new, key)]
    edits = [
        f"{' and '.join(found)} from {where}"
        for where, context in _contexts(new).items()
        if (found := [key for key in keys if context.get(key)])
    ]
    if edits:
        yield f"only root gets the capabilities that vipring's speaker needs: remove {', and '.join(edits)}"


def _of_raw_sockets(cluster: Store, new: Workload) -> Iterator[str]:
    context = at(new.container, "securityContext")
    added, dropped = (
        {name.upper().removeprefix("CAP_") for name in at(context, "capabilities").get(key) or ()}
        for key in ("add", "drop")
    )
    # containerd and Docker grant NET_RAW by default, but CRI-O does not.
    nodes = (at(node, "status", "nodeInfo") for node in values.nodes_of(cluster, new))
    with_cri_o = any(node.get("containerRuntimeVersion", "").startswith("cri-o:") for node in nodes)
    by_default = "ALL" not in dropped and ("ALL" in added or not with_cri_o)
    if context.get("privileged") or ("NET_RAW" not in dropped and ("NET_RAW" in added or by_default)):
        return
    edit = "move it from capabilities.drop to" if "NET_RAW" in dropped else "put it into"
    yield (
        f"vipring's speaker needs the capability NET_RAW: {edit} capabilities.add "
        f"in the securityContext of the container {new.container['name']}"
    )


def _of_controllers_user(cluster: Store, new: Workload) -> Iterator[str]:
    """The kubelet refuses an image without a user under runAsNonRoot. OpenShift adds a user to each Pod."""
    specs = (new, *map(controller_in, new.pods(cluster).values()))
    if _effective(new, "runAsNonRoot") and not any(
        _effective(spec, "runAsUser") for spec in specs if spec.container
    ):
        yield (
            "vipring's image names no user, so runAsNonRoot needs one: "
            "add runAsUser: 65534 to the Pod's securityContext"
        )


def _of_ports(new: Workload) -> Iterator[str]:
    if new.has_ring and new.ring_port == str(new.port):
        yield (
            f"vipring's speaker serves its status on port {new.port}, which is memberlist's port here: "
            "set the flag --port to a free one"
        )


def _of_ring_secret(cluster: Store, new: Workload) -> Iterator[str]:
    """Running speakers have read the key long ago, so they do not show that it has gone."""
    for volume in new.pod.get("volumes") or ():
        source = at(volume, "secret")
        if not new.has_ring or source.get("secretName") != new.ring_secret:
            continue
        renamed = (item["key"] for item in source.get("items") or () if item["path"] == SECRET_FILE)
        key = next(renamed, SECRET_FILE)
        ref = Ref("Secret", new.ref.namespace, new.ring_secret)
        if not any(at(cluster.get(ref, {}), form).get(key) for form in ("data", "stringData")):
            lack = f"has no key {key}" if ref in cluster else "does not exist"
            yield f"{ref} {lack}, so no new speaker could start: write the ring's secret to its key {key}"
            return


def of_flags(new: Workload) -> Iterator[str]:
    """Yield what is wrong with the flags and variables of a speaker or controller, as its own parser sees them."""
    if _LOOPBACK.fullmatch(new.setting("host", "METALLB_HOST")):
        yield "the probes cannot reach a process on loopback: remove --host or METALLB_HOST"
        return
    variables = dict.fromkeys(("METALLB_NODE_NAME", "METALLB_NAMESPACE"), _ANY_FIELD)
    for name, variable in new.env.items():
        if _NAME_OR_ADDRESS.fullmatch(at(variable, "valueFrom", "fieldRef").get("fieldPath", "")):
            variables[name] = _ANY_FIELD
        elif variable.get("value") and "$(" not in variable["value"]:
            variables[name] = variable["value"]
    words = [
        f"--{name}" if value is None else f"--{name}={value}"
        for name, value in new.flags.items()
        if name != "help" and "$(" not in (value or "")
    ]
    try:
        if new.part == "speaker":
            # With this flag, the parser does not open the secret's file.
            parse_speaker([*words, "--insecure-ring"], variables)
            parse_process(speaker_parser(), words, variables)
        else:
            parse_controller(words, variables)
            parse_process(controller_parser(), words, variables)
    except FlagError as error:
        yield f"vipring's {new.part} would not start: {shown(str(error), 300)}: correct it"


def of_host_ports(cluster: Store, new: Workload, daemon_sets: Iterable[Tree]) -> Iterator[str]:
    """Yield a refusal for each other DaemonSet that has a port which the speakers are about to open on its nodes.

    The scheduler would evict that DaemonSet's Pod, or else leave the node without a speaker.
    """
    wanted = _host_ports(new.pod) - _host_ports(Workload(cluster[new.ref]).pod)
    nodes = [msgspec.convert(tree, PlacedNode) for tree in of_kind(cluster, "Node").values()]

    def nodes_of(workload: Workload) -> set[str]:
        placement = placement_of(workload.ref.name, workload.pod)
        return {
            node.metadata.name for node in nodes if placement.selects(node) and not placement.obstacles(node)
        }

    for other in map(Workload, daemon_sets):
        taken = wanted & _host_ports(other.pod)
        if taken and other.ref != new.ref and nodes_of(other) & nodes_of(new):
            yield (
                f"the DaemonSet {other.ref.namespace}/{other.ref.name} has the nodes' port {min(taken)}, "
                f"so no speaker could run beside it: set the flag --port of {new.ref} to a free one"
            )


def _host_ports(pod: Tree) -> set[int]:
    """The TCP ports that a Pod reserves on its node."""
    key = "containerPort" if pod.get("hostNetwork") else "hostPort"
    return {
        port[key]
        for container in pod.get("containers", ())
        for port in container.get("ports") or ()
        if port.get(key) and port.get("protocol", "TCP") == "TCP"
    }
