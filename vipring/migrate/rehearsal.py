"""Reads the limits and makes the dry runs that admission.py judges. Changes nothing, and raises ClusterError."""

import msgspec

from cluster.api.client import ApiClient
from cluster.errors import ApiError
from vipring.kube.client import if_allowed, listed
from vipring.kube.objects import Ref, Store, Tree, stored
from vipring.kube.redaction import redacted
from vipring.migrate import admission
from vipring.migrate.steps import Move
from vipring.migrate.workloads import Workload


async def check_migration(client: ApiClient, namespace: str, cluster: Store, move: Move) -> None:
    """Add to `move` the reasons why Kubernetes would reject its Pods.

    A check that RBAC forbids is skipped with a note.
    """
    before = len(move.refusals)
    limits = await _read_limits(client, namespace, move, "your kubeconfig may not list them")
    admission.check_resources(move, cluster | limits, of_chart=False)
    # Skip the dry runs if the limits have already caused a refusal, because they would only repeat it.
    for rollout in move.creating if len(move.refusals) == before else ():
        new = await _rejection(client, rollout.wanted)
        old = new and await _rejection(client, Workload(cluster[rollout.wanted.ref]))
        admission.check_dry_run(move, cluster, rollout, redacted(new, move.secrets), old)
    _name_the_flag(move, before, "pass --skip-admission")


async def check_chart(
    client: ApiClient, namespace: str, cluster: Store, move: Move, looked_up: list[Tree] | None
) -> None:
    """Like `check_migration`, but without dry runs, as the Helm hook may not create Pods.

    `looked_up` has the namespace's LimitRanges and ResourceQuotas, or is None if Helm could not read them.
    """
    before = len(move.refusals)
    if looked_up is None:
        limits = await _read_limits(
            client, namespace, move, "set hook.readLimits=true if the namespace has any"
        )
    else:
        limits = stored(looked_up)
    admission.check_resources(move, cluster | limits, of_chart=True)
    ref = Ref("Namespace")
    if found := await if_allowed(client.list(ref.path, Tree, field_selector=f"metadata.name={namespace}")):
        for rollout in move.creating:
            move.refusals += admission.of_label(stored(ref.typed(found[0])), rollout)
    _name_the_flag(move, before, "add --skip-admission to hook.args")


def _name_the_flag(move: Move, earlier_refusals: int, how: str) -> None:
    if len(move.refusals) > earlier_refusals:
        move.notes.append(f"if an exemption or a webhook admits the Pods anyway, {how}")


async def _read_limits(client: ApiClient, namespace: str, move: Move, hint: str) -> Store:
    """List the LimitRanges and ResourceQuotas. If that is forbidden, add a note with `hint` to `move`."""
    found: Store = {}
    for ref in (Ref(kind, namespace) for kind in admission.KINDS):
        trees = await if_allowed(listed(client, ref, Tree))
        if trees is None:
            # Without the defaults of the LimitRanges, a quota cannot be judged either.
            move.notes.append(f"LimitRanges and ResourceQuotas are not checked: {hint}")
            return {}
        found |= stored(ref.typed(trees))
    return found


async def _rejection(client: ApiClient, workload: Workload) -> str:
    path = Ref("Pod", workload.ref.namespace).path
    try:
        await client.create(path, admission.sample(workload), msgspec.Raw, dryRun="All")
    except ApiError as error:
        return error.message
    return ""
