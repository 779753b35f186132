"""Fetches the Kubernetes objects and logs for a support bundle. It reads no Secret."""

from collections.abc import Callable
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.api.client import ApiClient
from cluster.config.resources.kinds import CONFIGURING
from vipring import __version__
from vipring.doctor.sharingkeys import objects_without_keys, snapshot_without_keys
from vipring.health.bundle import Bundle
from vipring.health.collecting.inspector import Reads, run_reads
from vipring.health.snapshot import PodFacts, Snapshot
from vipring.history.journals import Journals
from vipring.kube.censor import Censor, names_in, reduced, secrets_of
from vipring.kube.client import listed
from vipring.kube.objects import Ref, Tree, at
from vipring.kube.pods import RunningPod

LOG_LINES: Final = 200_000
"""The total number of log lines in a support bundle, divided equally among the Pods' logs."""
LOG_WAIT_S: Final = 10.0


async def gather(
    client: ApiClient, snapshot: Snapshot, journals: Journals, progress: Callable[[str], None]
) -> Bundle:
    """Build a support bundle with secrets removed. Read errors go into its `left_out`, and are not raised."""
    reader = _Reader(client, snapshot)
    left_out: dict[str, str] = {}
    if not snapshot.failure:
        left_out |= await run_reads(reader.object_reads(), 3 * LOG_WAIT_S, progress)
        log_reads, skipped = reader.log_reads()
        left_out |= skipped
        left_out |= await run_reads(log_reads, LOG_WAIT_S, progress)
    objects = sorted(map(reduced, reader.objects), key=lambda tree: (tree["kind"], tree["metadata"]["name"]))
    secrets = secrets_of(reader.objects)
    # Each form of the data is dropped as soon as the next exists, because a large cluster's take hundreds of megabytes.
    reader.objects.clear()
    state = msgspec.to_builtins([snapshot_without_keys(_without_logins(snapshot)), journals, left_out])
    names = {*names_in(state), *(tree["metadata"]["name"] for tree in objects)}
    without = Censor(secrets, names)
    state = without(state)
    snapshot, journals, left_out = msgspec.convert(state, tuple[Snapshot, Journals, dict[str, str]])
    del state
    objects = objects_without_keys(objects, names)
    return Bundle(
        written_by=__version__,
        snapshot=snapshot,
        journals=journals,
        objects=without(objects),
        logs={name: without(text).splitlines() for name, text in sorted(reader.logs.items())},
        left_out=dict(sorted(left_out.items())),
    )


def _without_logins(snapshot: Snapshot) -> Snapshot:
    """Drop the Pods' UIDs, with which a reader of the bundle could log in to the running processes."""

    def without_uid(pod: PodFacts) -> PodFacts:
        return replace(pod, uid="")

    return replace(
        snapshot,
        speakers=tuple(
            replace(speaker, pod=speaker.pod and without_uid(speaker.pod)) for speaker in snapshot.speakers
        ),
        controllers=tuple(replace(replica, pod=without_uid(replica.pod)) for replica in snapshot.controllers),
        reporters=tuple(replace(replica, pod=without_uid(replica.pod)) for replica in snapshot.reporters),
    )


class _Reader:
    def __init__(self, client: ApiClient, snapshot: Snapshot) -> None:
        self._client = client
        self._namespace = snapshot.namespace
        pods = [speaker.pod for speaker in snapshot.speakers] + [
            controller.pod for controller in snapshot.controllers
        ]
        pods += (reporter.pod for reporter in snapshot.reporters)
        self._pods = {pod.name for pod in pods if pod is not None}
        self.objects: list[Tree] = []
        self.logs: dict[str, str] = {}

    def object_reads(self) -> Reads:
        """Return one function per kind, which fetches the configuration objects, Pods or Services for the bundle."""
        here = self._namespace
        wanted: dict[Ref, Callable[[Tree], bool]] = {
            **{Ref(kind.name, here): lambda _: True for kind in CONFIGURING},
            Ref("ConfigMap", here): lambda tree: (
                "address-pools" in at(tree, "data").get("config", "") or tree["metadata"]["name"] == "config"
            ),
            Ref("Pod", here): lambda tree: tree["metadata"]["name"] in self._pods,
            Ref("Service"): lambda tree: at(tree, "spec").get("type") == "LoadBalancer",
        }
        return {f"{ref.kind} objects": partial(self._add_objects, ref, keep) for ref, keep in wanted.items()}

    async def _add_objects(self, ref: Ref, keep: Callable[[Tree], bool]) -> None:
        self.objects += filter(keep, ref.typed(await listed(self._client, ref, Tree)))

    def log_reads(self) -> tuple[Reads, dict[str, str]]:
        """Return functions that fetch each vipring Pod's log, and its previous log after a restart.

        The second value has a note on each skipped log. Those of other programs may contain passwords, as MetalLB's do.
        This command reads no Secret, so it would not know which strings to redact.
        """
        runs: list[tuple[str, RunningPod, str, bool]] = []
        skipped = {}
        for pod in (msgspec.convert(tree, RunningPod) for tree in self.objects if tree["kind"] == "Pod"):
            name = f"{pod.spec.node_name}/{pod.metadata.name}"
            ours = next((container.name for container in pod.spec.containers if container.role), None)
            if ours is None:
                skipped[f"the log of {name}"] = "it is not vipring's, and may hold passwords"
                continue
            runs.append((name, pod, ours, False))
            if pod.restarts:
                runs.append((f"{name}/previous", pod, ours, True))
        reads: Reads = {
            f"the log of {run[0]}": partial(self._read_log, *run, LOG_LINES // len(runs)) for run in runs
        }
        return reads, skipped

    async def _read_log(self, name: str, pod: RunningPod, container: str, previous: bool, lines: int) -> None:
        path = f"{Ref('Pod', self._namespace, pod.metadata.name).path}/log"
        params = {"container": container, "tailLines": str(lines), "previous": str(previous).lower()}
        self.logs[name] = (await self._client.raw("GET", path, **params)).decode(errors="replace")
