"""Leader election: sends the requests of `controller.leadership.candidate`, and stops writes when the Lease expires."""

import secrets
import socket
import time
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import Final, Never

import anyio
import structlog

from cluster.api.client import ApiClient
from cluster.api.watch import Recovered, Trouble
from cluster.api.wire import MAX_OBJECT_BYTES, decoded
from cluster.errors import ApiError, ClusterError, UnreachableError
from cluster.objects import Object, ObjectMeta
from controller.leadership.candidate import (
    QUICK_TIMERS,
    RENEW_S,
    TIMERS,
    Candidate,
    Claim,
    Read,
    Record,
    Watch,
)
from controller.lognames import ControllerLog
from controller.options import ControllerOptions

log = structlog.get_logger()

NAME: Final = "vipring-controller"
ANSWER_S: Final = 4.5
"""The timeout of one leader election request. If a renewal hangs, there is still time for a second one."""
GIVE_UP_S: Final = 1.0


class _Spec(Object, frozen=True):
    holder_identity: str | None = None
    lease_duration_seconds: int | None = None


class _Lease(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: _Spec = _Spec()

    @property
    def record(self) -> Record:
        holder = self.spec.holder_identity or ""
        duration_s = self.spec.lease_duration_seconds or 0
        return Record(holder, self.metadata.resource_version, duration_s)


class _Change(Object, frozen=True):
    type: str
    object: _Lease


def lease_name(lb_class: str) -> str:
    """Return the name of the Lease for a load balancer class.

    The class is hashed, because it may contain characters that are invalid in an object name.
    """
    return f"{NAME}-{zlib.crc32(lb_class.encode()):08x}" if lb_class else NAME


class LeaderElection:
    """Performs the API requests of the leader election, and feeds the results to the state machine `candidate`."""

    def __init__(self, options: ControllerOptions, on_trouble: Callable[[Trouble | Recovered], None]) -> None:
        pod = options.pod_name or socket.gethostname()
        timers = QUICK_TIMERS if options.api_service else TIMERS
        self.candidate = Candidate(pod, secrets.token_hex(4), required=options.require_lease, timers=timers)
        self._of_class = lease_name(options.lb_class)
        self._name = self._of_class
        self._namespace = options.namespace
        self._on_trouble = on_trouble
        self._writes: set[anyio.CancelScope] = set()
        self._news = anyio.Event()
        self._pause: anyio.CancelScope | None = None

    def leading(self) -> bool:
        """Whether this process is the leader now, by its own clock. Before a write, also call `request_write`."""
        return time.monotonic() < self.candidate.lead_until

    def request_write(self) -> bool:
        """Make an idle leader renew its Lease early, and return whether it may write now, by its own clock.

        Call it only when there is something to write to the API server.
        """
        renews_early = self.candidate.prepare_write(time.monotonic())
        if renews_early and self._pause is not None:
            self._pause.cancel()
        return time.monotonic() < self.candidate.write_until

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait for a condition, which is checked after each request for the Lease."""
        while not condition():
            await self._news.wait()

    async def end_of_term(self) -> None:
        """Wait until the current leadership term ends, after which another controller may have written."""
        term = self.candidate.term
        await self.until(lambda: self.candidate.term != term)

    @contextmanager
    def guard(self, what: str) -> Iterator[anyio.CancelScope]:
        """Provide a cancel scope that aborts an API write when the Lease expires, and logs that with `what`.

        Checking the Lease before the write is not enough, because a request can wait long for a connection.
        """
        with anyio.CancelScope(deadline=self._deadline()) as scope:
            self._writes.add(scope)
            try:
                yield scope
            finally:
                self._writes.remove(scope)
        if scope.cancelled_caught:
            log.warning(ControllerLog.WRITE_CANCELLED, lease=self._name, what=what)

    async def run(self, client: ApiClient) -> Never:
        """Run until cancelled."""
        core = self.candidate
        while True:
            with anyio.CancelScope() as self._pause:
                await anyio.sleep(min(RENEW_S, max(0.0, (core.next_deadline() or 0.0) - time.monotonic())))
            if self._writes:
                core.prepare_write(time.monotonic())
            core.handle_timer(time.monotonic())
            for request in core.take_outputs():
                before = core.record.holder, core.term, core.unguarded
                if isinstance(request, Watch):
                    await self._watch(client, request.version)
                    core.watch_ended(time.monotonic())
                else:
                    await self._perform(client, request)
                if before != (core.record.holder, core.term, core.unguarded):
                    self._log()
            for scope in self._writes:
                scope.deadline = self._deadline()
            self._news.set()
            self._news = anyio.Event()

    async def give_up(self, client: ApiClient) -> None:
        """Release the Lease, so that another controller leads at once.

        Call it after `run` and all writes have ended.
        """
        if self.candidate.unguarded:
            return
        with anyio.move_on_after(GIVE_UP_S), suppress(ClusterError):
            # Read the Lease again, because a cancelled renewal may have changed its resourceVersion.
            record = await self._select_and_read(client)
            if record.holder == self.candidate.identity:
                await self._write(client, "", record.version)
                log.info(ControllerLog.LEASE_GIVEN_UP, lease=self._name)

    def _deadline(self) -> float:
        return anyio.current_time() + self.candidate.cancel_at - time.monotonic()

    def _log(self) -> None:
        if self.candidate.unguarded:
            log.warning(ControllerLog.WITHOUT_LEASE, lease=self._name)
        elif self.candidate.standing_by:
            log.info(ControllerLog.STANDING_BY, lease=self._name, holder=self.candidate.holder)
        elif self.candidate.term is not None:
            log.info(ControllerLog.AT_WORK, lease=self._name)

    async def _perform(self, client: ApiClient, request: Read | Claim) -> None:
        core = self.candidate
        try:
            with anyio.move_on_after(ANSWER_S) as patience:
                of_class = None
                if not isinstance(request, Read) and self._name != self._of_class:
                    # This process has fallen back to the default Lease, because RBAC forbade the Lease named after its
                    # load balancer class. If that one is readable now, switch to it: a newly started controller would
                    # use it too.
                    of_class = await self._switch_to_class(client)
                if isinstance(request, Read):
                    core.receive_read(await self._select_and_read(client), time.monotonic())
                elif of_class:
                    core.receive_read(of_class, time.monotonic())
                else:
                    version = await self._write(client, core.identity, request.version)
                    core.receive_claimed(version, time.monotonic())
            if patience.cancelled_caught:
                raise UnreachableError(f"Lease {self._name}: no answer within {ANSWER_S:g} s")
        except ClusterError as error:
            core.request_failed(error, time.monotonic())
            expected = core.unguarded or (isinstance(error, ApiError) and error.conflict)
            self._on_trouble(Recovered() if expected else Trouble.of(error, 0.0))
        else:
            if isinstance(request, Claim) or core.standing_by:
                self._on_trouble(Recovered())

    async def _watch(self, client: ApiClient, version: str) -> None:
        """Watch the leader's Lease renewals until they stop or any other change occurs.

        Errors are suppressed, because the GET that follows reports any lasting failure.
        """
        params = {"fieldSelector": f"metadata.name={self._name}", "resourceVersion": version}
        rest = b""
        with anyio.move_on_after(self.candidate.quiet_s) as patience, suppress(ClusterError):
            async with client.watch(self._path(client), params) as chunks:
                async for chunk in chunks:
                    *lines, rest = (rest + chunk).split(b"\n")
                    for line in lines:
                        renewed = self._receive_renewal(line)
                        if not renewed:
                            return
                    if len(rest) > MAX_OBJECT_BYTES:
                        return
                    if lines:
                        patience.deadline = anyio.current_time() + self.candidate.quiet_s

    def _receive_renewal(self, line: bytes) -> bool:
        change = decoded(line, _Change, "watch event")
        if change.type != "MODIFIED":
            return False
        return self.candidate.receive_watched(change.object.record, time.monotonic())

    def _path(self, client: ApiClient) -> str:
        return f"/apis/coordination.k8s.io/v1/namespaces/{self._namespace or client.namespace}/leases"

    async def _select_and_read(self, client: ApiClient) -> Record:
        """Read the Lease of this load balancer class, or the default Lease if RBAC forbids that.

        Later requests go to the Lease that was read. The Role in the manifests allows only the default Lease.
        """
        if self._of_class != NAME:
            of_class = await self._switch_to_class(client)
            if of_class:
                return of_class
        record = await self._get(client, NAME)
        self._name = NAME
        return record

    async def _switch_to_class(self, client: ApiClient) -> Record | None:
        """Read the Lease of this controller's class, and use it from now on. None if the Role forbids it."""
        try:
            record = await self._get(client, self._of_class)
        except ApiError as error:
            if error.status == 403:
                return None
            raise
        self._name = self._of_class
        return record

    async def _get(self, client: ApiClient, name: str) -> Record:
        try:
            lease = await client.get(f"{self._path(client)}/{name}", _Lease)
        except ApiError as error:
            if error.not_found:
                return Record()
            raise
        return lease.record

    async def _write(self, client: ApiClient, holder: str, version: str) -> str:
        now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        duration_s = self.candidate.timers.duration_s
        spec = {"holderIdentity": holder, "leaseDurationSeconds": duration_s, "renewTime": now}
        if version:
            body = {"metadata": {"resourceVersion": version}, "spec": spec}
            lease = await client.patch(f"{self._path(client)}/{self._name}", body, _Lease)
        else:
            lease = await client.create(
                self._path(client), {"metadata": {"name": self._name}, "spec": spec}, _Lease
            )
        return lease.metadata.resource_version
