"""One Pod on a node, from the first sight of it to its end: network, volumes, containers, probes, status.

What the kubelet's pod worker does (pkg/kubelet/pod_workers.go), reduced to restartable containers; init containers
run first, one after the other.
"""

import signal
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

import anyio
import msgspec

from chaos.lab.clock import now_text
from chaos.lab.errors import LabError
from chaos.lab.objects.base import Condition
from chaos.lab.objects.pods import Container, Pod, Probe
from chaos.lab.plan import API_ADDRESS, API_PORT, MTU, VXLAN_MTU, NodePlan
from chaos.lab.pods import podnet, probing
from chaos.lab.pods.backoff import RestartBackoff
from chaos.lab.pods.container import ContainerRun, RunSpec
from chaos.lab.pods.containerlogs import termination_message
from chaos.lab.pods.images import Image, find_image, needed_paths
from chaos.lab.pods.podplan import (
    NotYet,
    Sources,
    capabilities,
    confined,
    environment,
    expand,
    user,
    volume_files,
)
from chaos.lab.pods.podsources import TOKEN_DIR, fetch_service_account, fetch_sources
from chaos.lab.pods.podstatus import ContainerRecord, pod_status, running, terminated, waiting
from chaos.lab.pods.rootfs import Mount, Tree
from chaos.lab.pods.volumes import VolumeStore
from chaos.lab.settings import LabSettings
from cluster.api.client import ApiClient
from cluster.api.events import EventRecorder, reference
from cluster.errors import ApiError, ClusterError

_RETRY_S = 1.0
_LONGEST_RETRY_S = 10.0


@dataclass(frozen=True, slots=True)
class Host:
    """What all Pods of a node share.

    `work` is on the node's tmpfs, `logs` outlives the node, `root` is an empty directory.
    """

    plan: NodePlan
    api: ApiClient
    events: EventRecorder[str]
    addresses: podnet.AddressBook
    settings: LabSettings
    work: Path
    logs: Path
    root: str
    one_user: bool
    note: Callable[[str], None]

    @property
    def ips(self) -> tuple[str, ...]:
        """The node's InternalIPs, IPv4 first."""
        plan = self.plan
        return (str(plan.internal_ip), *([str(plan.internal_ip6)] if self.settings.ipv6 else []))

    def ways(self, address: IPv4Address) -> list[podnet.Way]:
        """The addresses of the Pod that has this one, each with its gateway."""
        gateway = self.addresses.gateway
        six = (self.plan.pod_address6(address), self.plan.pod_address6(gateway))
        return [(address, gateway), *([six] if self.settings.ipv6 else [])]


class PodWorker:
    """Runs one Pod. `run` returns when it has ended and the API knows."""

    def __init__(self, host: Host, pod: Pod) -> None:
        self.pod = pod
        self._host = host
        self._stop = anyio.Event()
        self._done = anyio.Event()
        self._grace_s = float(pod.spec.termination_grace_period_seconds)
        self._grace = anyio.CancelScope()
        self._gone = False
        self._news = anyio.Event()
        self._written: dict[str, object] | None = None
        self._conditions: list[Condition] = list(pod.status.conditions)
        self._started = pod.status.start_time or now_text()
        self._ips = host.ips if pod.spec.host_network else ()
        self._netns: str | None = None
        before = {status.name: status for status in pod.status.container_statuses}
        self._records = {
            c.name: ContainerRecord.of(c.name, c.image, before.get(c.name)) for c in pod.spec.containers
        }
        self._runs: dict[str, ContainerRun] = {}
        self._busy = len(self._records)
        group = None if host.one_user else pod.spec.security_context.fs_group
        self._volumes = VolumeStore(host.work / "pods" / pod.metadata.uid, group)
        self._logs = host.logs / f"{pod.metadata.namespace}_{pod.metadata.name}_{pod.metadata.uid}"
        if pod.metadata.deletion_timestamp is not None:
            self.update(pod)

    # -- what the agent says ------------------------------------------------------------------------------

    def update(self, pod: Pod) -> None:
        """The API has another version of the Pod."""
        self.pod = pod
        if pod.ready != self._ready_now() and self._written is not None:
            # Somebody else wrote the status: the control plane, when it could not hear this node.
            self._written = None
            self._news.set()
        if pod.metadata.deletion_timestamp is not None and not self._stop.is_set():
            asked = pod.metadata.deletion_grace_period_seconds
            self._grace_s = float(asked if asked is not None else pod.spec.termination_grace_period_seconds)
            self._post_event("Normal", "Killing", "Stopping the containers")
            self._stop.set()

    def _ready_now(self) -> bool:
        return bool(self._records) and all(record.ready for record in self._records.values())

    def gone(self) -> None:
        """The API has the Pod no more: end it without grace."""
        self._gone = True
        self._grace.cancel()
        self._stop.set()

    def running(self, container: str) -> ContainerRun | None:
        """The present run of a container of this name."""
        run = self._runs.get(container)
        return None if run is None or run.ended else run

    # -- life ---------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Keep the Pod running until it is to stop, then take it away."""
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._write_statuses)
                await self._live()
                tasks.cancel_scope.cancel()
        finally:
            for run in self._runs.values():
                run.signal(signal.SIGKILL)
            self._volumes.remove()
        if self._netns is not None:
            try:
                await podnet.disconnect(self.pod.metadata.uid)
            except LabError as error:
                self._host.note(f"network of {self.pod.metadata.key}: {error}")
        self._host.addresses.give_back(self.pod.metadata.uid)
        await self._report_end()

    async def _live(self) -> None:
        if not await self._until_stopped(self._connect):
            return
        async with anyio.create_task_group() as tasks:
            for container in self.pod.spec.containers:
                tasks.start_soon(self._keep, container)
            async with anyio.create_task_group() as side:
                side.start_soon(self._refresh_volumes)
                await self._stop.wait()
                side.cancel_scope.cancel()
            for run in self._runs.values():
                run.signal(signal.SIGTERM)
            with self._grace, anyio.move_on_after(self._grace_s):
                await self._done.wait()
            for run in self._runs.values():
                run.signal(signal.SIGKILL)

    async def _until_stopped(self, attempt: Callable[[], Awaitable[None]]) -> bool:
        """Try again until it works (True) or the Pod is to stop."""
        pause = _RETRY_S
        while not self._stop.is_set():
            try:
                await attempt()
            except NotYet as reason:
                self._wait_for_all(reason.reason, reason.message)
            except (LabError, ClusterError, OSError, ValueError) as error:
                self._wait_for_all("ContainerCreating", str(error))
            else:
                return True
            await self._sleep(pause)
            pause = min(2 * pause, _LONGEST_RETRY_S)
        return False

    def _wait_for_all(self, reason: str, message: str) -> None:
        self._post_event(
            "Warning", "FailedMount" if "found" in message else "FailedCreatePodSandBox", message
        )
        for record in self._records.values():
            record.state = waiting(reason, message)
        self._news.set()

    async def _connect(self) -> None:
        """Volumes and network. Raises NotYet, LabError, ClusterError."""
        await self._fill_volumes()
        if not self.pod.spec.host_network and self._netns is None:
            uid = self.pod.metadata.uid
            taken = self._host.addresses.take(uid, self.pod.status.pod_ip)
            ways = self._host.ways(taken)
            mtu = VXLAN_MTU if self._host.settings.pod_network == "vxlan" else MTU
            self._netns = await podnet.connect(uid, ways, mtu)
            self._ips = tuple(str(address) for address, _ in ways)
        self._news.set()
        for container in self.pod.spec.init_containers:
            await self._run_to_end(container)

    async def _run_to_end(self, container: Container) -> None:
        """An init container."""
        run = await self._start(container, ContainerRecord(container.name, container.image))
        code = await run.wait()
        if code != 0:
            raise NotYet("Init:Error", f'init container "{container.name}" ended with code {code}')

    async def _sleep(self, seconds: float) -> None:
        """Sleep, but not beyond the order to stop."""
        with anyio.move_on_after(seconds):
            await self._stop.wait()

    # -- one container ------------------------------------------------------------------------------------

    async def _keep(self, container: Container) -> None:
        """Run a container again and again, as the restart policy says."""
        record = self._records[container.name]
        backoff = RestartBackoff(
            self._host.settings.restart_backoff_s, self._host.settings.restart_backoff_max_s
        )
        pause = _RETRY_S
        try:
            while not self._stop.is_set():
                begun = time.monotonic()
                try:
                    run = await self._start(container, record)
                except (NotYet, LabError, ClusterError, OSError) as error:
                    reason = error.reason if isinstance(error, NotYet) else "RunContainerError"
                    self._set(record, waiting(reason, str(error)))
                    self._post_event("Warning", "Failed", str(error))
                    await self._sleep(pause)
                    pause = min(2 * pause, _LONGEST_RETRY_S)
                    continue
                code = await self._attend(container, record, run)
                if not _again(self.pod.spec.restart_policy, code):
                    return
                wait_s = backoff.take_pause(time.monotonic() - begun)
                record.last_state = record.state
                if wait_s > 0 and not self._stop.is_set():
                    text = f"back-off {wait_s:g}s restarting failed container={container.name}"
                    self._set(record, waiting("CrashLoopBackOff", text))
                    self._post_event(
                        "Warning", "BackOff", f"Back-off restarting failed container {container.name}"
                    )
                await self._sleep(max(wait_s, self._host.settings.restart_s))
                record.restarts += 1
        finally:
            self._busy -= 1
            if self._busy == 0:
                self._done.set()

    async def _attend(self, container: Container, record: ContainerRecord, run: ContainerRun) -> int:
        """Probe a run until it ends; its exit code."""
        since = now_text()
        record.started = container.startup_probe is None
        record.ready = record.started and container.readiness_probe is None
        record.container_id = f"lab://{self.pod.metadata.uid}/{container.name}/{record.restarts}"
        self._set(record, running(since))
        self._post_event("Normal", "Started", f"Started container {container.name}")
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._run_probes, container, record, run)
            code = await run.wait()
            tasks.cancel_scope.cancel()
        record.started = False
        record.ready = False
        reason = "Completed" if code == 0 else "Error"
        message = termination_message(container, code, run.spec.log.read_bytes() if code else b"")
        self._set(record, terminated(code, reason, since, now_text(), message))
        return code

    def _set(self, record: ContainerRecord, state: Mapping[str, Mapping[str, object]]) -> None:
        record.state = state
        self._news.set()

    async def _start(self, container: Container, record: ContainerRecord) -> ContainerRun:
        """Raises NotYet, LabError, ClusterError and OSError."""
        image = find_image(container.image, self._host.settings.images)
        if image is None:
            text = (
                f'the lab has no image "{container.image}"; '
                "it has vipring/vipring, vipring/echo, nginx, busybox, debian"
            )
            raise NotYet("ErrImagePull", text)
        spec = self._prepare_run(container, record, image, await fetch_sources(self._host.api, self.pod))
        run = ContainerRun(spec)
        self._runs[container.name] = run
        return run

    def _prepare_run(
        self, container: Container, record: ContainerRecord, image: Image, sources: Sources
    ) -> RunSpec:
        variables = environment(
            self.pod,
            container,
            image,
            sources,
            pod_ips=self._ips,
            host_ips=self._host.ips,
            api=(str(API_ADDRESS), API_PORT),
        )
        if self._host.settings.quick_takeover:
            variables.setdefault("VIPRING_QUICK_TAKEOVER", "true")
        context = container.security_context
        command = image.command(
            [expand(word, variables) for word in container.command],
            [expand(word, variables) for word in container.args],
        )
        tree = Tree(
            root=self._host.root,
            mounts=self._prepare_mounts(container, image),
            needed=[*needed_paths(), *image.needed] if image.root == Path("/") else image.needed,
            source=image.root,
            read_only=context.read_only_root_filesystem,
        )
        return RunSpec(
            command=command,
            environment=variables,
            directory=container.working_dir,
            tree=tree,
            log=self._logs / container.name / f"{record.restarts}.log",
            hostname=self._host.plan.name if self.pod.spec.host_network else self.pod.metadata.name[:63],
            netns=self._netns,
            user=user(self.pod, container),
            capabilities=capabilities(container),
            no_new_privileges=not context.allow_privilege_escalation and not context.privileged,
            one_user=self._host.one_user,
            confined=confined(self.pod, container),
        )

    def _prepare_mounts(self, container: Container, image: Image) -> list[Mount]:
        root = self._host.work / "pods" / self.pod.metadata.uid
        mounts = [
            Mount(str(self._volumes.put_text(f"image{i}-{container.name}", files)), target, read_only=True)
            for i, (target, files) in enumerate(image.files.items())
        ]
        if image.root != Path("/"):
            # What every image lacks, and the kubelet gives it.
            mounts += [
                Mount(name, name, read_only=True)
                for name in ("/etc/hosts", "/etc/resolv.conf")
                if Path(name).is_file()
            ]
        kinds = {volume.name: volume for volume in self.pod.spec.volumes}
        for mount in container.volume_mounts:
            volume = kinds.get(mount.name)
            if volume is None:
                raise NotYet(
                    "CreateContainerConfigError", f"volume mount {mount.name}: there is no such volume"
                )
            read_only = mount.read_only or volume.empty_dir is None
            source = root / mount.name / mount.sub_path
            if not source.exists():
                source.mkdir(parents=True)
            mounts.append(Mount(str(source), mount.mount_path, read_only))
        if self.pod.spec.automount_service_account_token and all(
            m.mount_path != TOKEN_DIR for m in container.volume_mounts
        ):
            mounts.append(Mount(str(root / "service-account"), TOKEN_DIR, read_only=True))
        return mounts

    # -- what it is made of -------------------------------------------------------------------------------

    async def _fill_volumes(self) -> None:
        sources = await fetch_sources(self._host.api, self.pod)
        for volume in self.pod.spec.volumes:
            self._volumes.put(volume.name, volume_files(volume, sources))
        if self.pod.spec.automount_service_account_token:
            self._volumes.put("service-account", await fetch_service_account(self._host.api, self.pod))

    async def _refresh_volumes(self) -> None:
        """Carry changes of Secrets and ConfigMaps into the running containers, as the kubelet does."""
        watched = [v for v in self.pod.spec.volumes if v.secret is not None or v.config_map is not None]
        while watched:
            await anyio.sleep(self._host.settings.volume_sync_s)
            try:
                sources = await fetch_sources(self._host.api, self.pod)
                for volume in watched:
                    self._volumes.put(volume.name, volume_files(volume, sources))
            except (NotYet, ClusterError, OSError) as error:
                self._host.note(f"volumes of {self.pod.metadata.key}: {error}")

    # -- probes -------------------------------------------------------------------------------------------

    async def _run_probes(self, container: Container, record: ContainerRecord, run: ContainerRun) -> None:
        """Each probe's initial delay counts from the container's start, so a startup probe adds nothing to it."""
        begun = anyio.current_time()
        if container.startup_probe is not None:
            await self._probe_startup(container, container.startup_probe, run)
            record.started = True
            record.ready = container.readiness_probe is None
            self._news.set()
        async with anyio.create_task_group() as tasks:
            if container.readiness_probe is not None:
                tasks.start_soon(self._probe_readiness, container, container.readiness_probe, record, begun)
            if container.liveness_probe is not None:
                tasks.start_soon(self._probe_liveness, container, container.liveness_probe, run, begun)

    async def _probe_startup(self, container: Container, probe: Probe, run: ContainerRun) -> None:
        counter = probing.ProbeCounter(probe, healthy=False)
        failures = 0
        await anyio.sleep(probe.initial_delay_seconds)
        while not counter.healthy:
            wrong = await probing.ask(container, probe, self._ips[0])
            counter.book(not wrong)
            failures = failures + 1 if wrong else 0
            if failures >= probe.failure_threshold:
                await self._give_up(container, run, f"Startup probe failed: {wrong}")
            if not counter.healthy:
                await anyio.sleep(probe.period_seconds)

    async def _probe_readiness(
        self, container: Container, probe: Probe, record: ContainerRecord, begun: float
    ) -> None:
        counter = probing.ProbeCounter(probe, healthy=False)
        await anyio.sleep_until(begun + probe.initial_delay_seconds)
        while True:
            wrong = await probing.ask(container, probe, self._ips[0])
            if wrong:
                self._post_event("Warning", "Unhealthy", f"Readiness probe failed: {wrong}")
            if counter.book(not wrong):
                record.ready = counter.healthy
                self._news.set()
            # Until it is ready, ask often: nobody should wait a period for the first good answer.
            await anyio.sleep(probe.period_seconds if counter.healthy else min(1, probe.period_seconds))

    async def _probe_liveness(
        self, container: Container, probe: Probe, run: ContainerRun, begun: float
    ) -> None:
        counter = probing.ProbeCounter(probe, healthy=True)
        await anyio.sleep_until(begun + probe.initial_delay_seconds)
        while True:
            wrong = await probing.ask(container, probe, self._ips[0])
            if wrong:
                self._post_event("Warning", "Unhealthy", f"Liveness probe failed: {wrong}")
            if counter.book(not wrong):
                await self._give_up(container, run, f"Liveness probe failed: {wrong}")
            await anyio.sleep(probe.period_seconds)

    async def _give_up(self, container: Container, run: ContainerRun, why: str) -> None:
        """End a run that fails its probes; this task is cancelled when it has ended."""
        self._post_event("Normal", "Killing", f"Container {container.name} will be restarted: {why}")
        run.signal(signal.SIGTERM)
        await anyio.sleep(self.pod.spec.termination_grace_period_seconds)
        run.signal(signal.SIGKILL)
        await anyio.sleep_forever()

    # -- what the API hears -------------------------------------------------------------------------------

    def _post_event(self, kind: str, reason: str, message: str) -> None:
        self._host.events.event(reference("Pod", self.pod.metadata), kind, reason, message)

    @property
    def _path(self) -> str:
        return f"/api/v1/namespaces/{self.pod.metadata.namespace}/pods/{self.pod.metadata.name}"

    async def _write_statuses(self) -> None:
        """Write the status whenever it has changed; on failure again and again."""
        while True:
            self._news = anyio.Event()
            status = self._status()
            if status != self._written and not self._gone:
                try:
                    body = {"metadata": {"uid": self.pod.metadata.uid}, "status": status}
                    await self._host.api.patch(f"{self._path}/status", body, msgspec.Raw)
                except ClusterError as error:
                    if not (isinstance(error, ApiError) and (error.not_found or error.conflict)):
                        self._host.note(f"status of {self.pod.metadata.key}: {error}")
                        await anyio.sleep(_RETRY_S)
                        continue
                self._written = status
                self._conditions = msgspec.convert(status["conditions"], list[Condition])
            await self._news.wait()

    def _status(self) -> dict[str, object]:
        return pod_status(
            self.pod,
            list(self._records.values()),
            pod_ips=self._ips,
            host_ips=self._host.ips,
            started=self._started,
            now=now_text(),
            before=self._conditions,
        )

    async def _report_end(self) -> None:
        """Delete the object for good: its containers are gone."""
        while not self._gone:
            try:
                await self._host.api.delete(self._path, gracePeriodSeconds="0")
            except ApiError as error:
                if error.not_found or error.conflict:
                    return
            except ClusterError as error:
                self._host.note(f"end of {self.pod.metadata.key}: {error}")
            else:
                return
            await anyio.sleep(_RETRY_S)


def _again(policy: str, code: int) -> bool:
    return policy == "Always" or (policy == "OnFailure" and code != 0)
