"""Watches all objects that configure vipring, feeds them to `cluster.config.sources`, and reports changes."""

import math
import random
import time
from collections.abc import Callable
from functools import partial
from typing import Final, Never

import anyio
import structlog
from anyio.abc import TaskGroup

from cluster.api.client import ApiClient
from cluster.api.reflector import Reflector
from cluster.api.watch import Change, ObjectSkipped, Recovered, Synced, Trouble, Upserted
from cluster.api.wire import KubeObject
from cluster.config.orphans import GRACE_S
from cluster.config.resources import lastvalid
from cluster.config.resources.kinds import BASIC_AUTH, CONFIGURING, POOL, Kind, Resource, Secret
from cluster.config.sources import Reading, Sources
from cluster.lognames import CommonLog
from cluster.objects import ConfigMap, Node, Service

log = structlog.get_logger()

GATHER_S: Final = 0.1
"""The debounce time after a resource changes, so that all changes of one `kubectl apply` are read together."""
STORED_S: Final = 3.0
"""How long startup waits for the record's ConfigMap. If it arrives later, it is applied then."""
CATCH_UP_S: Final = 8.0
"""The timeout of `ConfigWatch.caught_up`. It must exceed the random delay before a watch lists again."""


class ConfigWatch:
    """Watches the configuration, and calls `on_reading` after the initial lists and after each change.

    If the CRDs are missing or RBAC denies them, the cluster counts as having no resources, and is checked again within
    30 s. The other `metallb.io` kinds are watched once IPAddressPools can be listed. Secrets are watched once a BGP
    peer names one, and Nodes once their labels are needed to check BGP objects for conflicts. Only BGP needs Secrets
    and Nodes, so a missing permission for them blocks nothing. The record of the last valid versions is watched
    unless a ConfigMap is the only configuration.

    `on_trouble` is called with a kind's plural name when its watch fails, recovers or skips an object. `on_sources` is
    called after every change of the attributes `sources` or `complete`, even if the configuration stays the same.
    `on_edit` is called with a resource's kind as soon as it is created or deleted or its spec changes, and so before
    the reading that follows. The initial lists are no edits.
    Speakers set `on_every_node`, so that they follow the record, and do not all list the Nodes at once in a large
    cluster.
    """

    def __init__(
        self,
        client: ApiClient,
        *,
        namespace: str,
        config_name: str,
        lb_class: str,
        rng: random.Random,
        on_reading: Callable[[Reading], None],
        on_trouble: Callable[[str, Trouble | Recovered | ObjectSkipped], None],
        on_sources: Callable[[], None] = lambda: None,
        on_edit: Callable[[Kind], None] = lambda _: None,
        on_every_node: bool = False,
    ) -> None:
        self.namespace = namespace
        self.sources = Sources(lb_class, follows_record=on_every_node, grace_s=GRACE_S)
        self.reading: Reading | None = None
        self.on_resource: Callable[[], None] = lambda: None
        """Called after every change of a `metallb.io` object, including a change of its status alone."""
        self._client = client
        self._config_name = config_name
        self._rng = rng
        self._on_reading = on_reading
        self._on_trouble = on_trouble
        self._on_sources = on_sources
        self._on_edit = on_edit
        self._on_every_node = on_every_node
        self._watched: set[str] = set()
        self._listed: set[str] = set()
        self._absent: set[str] = set()
        self._interrupted: set[str] = set()
        self._news = anyio.Event()
        self._deadline = math.inf

    def service(self, change: Change[Service]) -> None:
        """Process a change of a Service. The caller must forward every change from its own watch of Services."""
        if isinstance(change, Synced):
            self._mark_listed("services")
            return
        service = change.obj if isinstance(change, Upserted) else None
        may_have_changed = self.sources.set_service(change.obj.metadata.key, service)
        if may_have_changed:
            self._news.set()

    async def caught_up(self) -> None:
        """Wait until interrupted watches have resumed and their changes have reached `on_reading`.

        Call it when the API server responds again. It waits for CATCH_UP_S at most.
        """
        self._client.signal_recovery()
        with anyio.move_on_after(CATCH_UP_S):
            while self._interrupted - self._absent or self._news.is_set():  # noqa: ASYNC110  (only after an outage)
                await anyio.sleep(GATHER_S)

    @property
    def complete(self) -> bool:
        """Whether the CRDs are there, and all resources were listed, with the Secrets and Nodes that they need."""
        return self._has_objects and (self._known("nodes") or not self.sources.needs_nodes)

    def validate_unless_nodes_listed(self) -> None:
        """Validate the latest resources if `complete` depends on the verdict, as it does until the Nodes are listed."""
        if self._has_objects and not self._known("nodes"):
            self.sources.validate_resources()

    @property
    def _has_objects(self) -> bool:
        needed = [kind.plural for kind in CONFIGURING] + ["secrets"] * self.sources.needs_secrets
        return POOL.plural in self._listed and self._known(*needed)

    async def run(self) -> Never:
        """Run until cancelled."""
        core = f"/api/v1/namespaces/{self.namespace}"
        sources = self.sources
        async with anyio.create_task_group() as tasks:
            named = f"metadata.name={self._config_name}"
            self._watch(
                tasks,
                f"{core}/configmaps",
                ConfigMap,
                lambda _, config_map: sources.set_config_map(config_map),
                named,
            )
            self._watch_kind(tasks, POOL)
            while True:
                await self._wait_for_news()
                if self.reading is not None and (
                    sources.resources[POOL] or self.reading.source == "resources"
                ):
                    await anyio.sleep(GATHER_S)
                self._news = anyio.Event()
                for kind in CONFIGURING if POOL.plural in self._listed else ():
                    self._watch_kind(tasks, kind)
                if self._has_objects:
                    sources.index_services()
                    sources.validate_resources()
                self._watch_what_resources_need(tasks)
                self._report_reading_if_decided()
                self._on_sources()
        raise AssertionError("the loop ends by cancellation alone")

    async def _wait_for_news(self) -> None:
        """Wait for a change, or for the end of a grace period."""
        with anyio.move_on_after(self._deadline - time.monotonic()):
            await self._news.wait()
        self._deadline = math.inf

    def _known(self, *plurals: str) -> bool:
        return (self._listed | self._absent).issuperset(plurals)

    def _watch_what_resources_need(self, tasks: TaskGroup) -> None:
        """Start watching the record, the Secrets and the Nodes, if the resources need them."""
        if self.sources.needs_stored and lastvalid.NAME not in self._watched:
            self._watched.add(lastvalid.NAME)
            tasks.start_soon(self._watch_stored)
        if self.sources.needs_secrets:
            path = f"/api/v1/namespaces/{self.namespace}/secrets"
            self._watch(tasks, path, Secret, self.sources.set_secret, f"type={BASIC_AUTH}")
        if self._has_objects and self.sources.needs_nodes:
            self._watch(tasks, "/api/v1/nodes", Node, self.sources.set_node)

    def _report_reading_if_decided(self) -> None:
        """Update `reading` once all objects that decide it are listed, and call `on_reading` if it has changed."""
        services_decide = self.sources.both or self.sources.barred
        if not self._known("configmaps", POOL.plural) or (services_decide and not self._known("services")):
            return
        source = self.sources.select_source()
        if source == "resources" and not (self.complete and self._has_fallback()):
            return
        reading = self.sources.update_reading(time.monotonic())
        fallback = self.sources.fallback
        self._deadline = fallback.next_deadline()
        if reading == self.reading:
            return
        if self.reading is None and fallback.is_needed and fallback.stored.record.pools:
            log.warning(CommonLog.LAST_VALID_USED, configmap=lastvalid.NAME)
        self.reading = reading
        self._on_reading(reading)

    def _has_fallback(self) -> bool:
        """Whether the record has been read or cannot be, and the Services are listed if their addresses matter."""
        if self.sources.needs_stored and not self._known(lastvalid.NAME):
            return False
        return self._known("services") or not self.sources.needs_services

    async def _watch_stored(self) -> None:
        """Watch the record's ConfigMap, in the controller only until it has been read.

        It is optional, so failures do not reach `on_trouble`.
        """

        def go_on(error: str) -> None:
            if not self._known(lastvalid.NAME):
                log.warning(CommonLog.LAST_VALID_NOT_READ, error=error)
                self._absent.add(lastvalid.NAME)
                self._news.set()

        def changed(change: Change[ConfigMap]) -> None:
            if isinstance(change, Synced):
                if not reflector.store:
                    self.sources.set_stored(None)
                self._mark_listed(lastvalid.NAME)
                if not self.sources.fallback.follows_record:
                    tasks.cancel_scope.cancel()
                return
            matters = self.sources.set_stored(change.obj if isinstance(change, Upserted) else None)
            if not matters:
                return
            if error := self.sources.fallback.stored.error:
                log.warning(CommonLog.LAST_VALID_NOT_READ, error=error)
            self._news.set()

        reflector = Reflector(
            self._client,
            f"/api/v1/namespaces/{self.namespace}/configmaps",
            ConfigMap,
            field_selector=f"metadata.name={lastvalid.NAME}",
            rng=self._rng,
            on_trouble=lambda trouble: go_on(trouble.error) if isinstance(trouble, Trouble) else None,
        )
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(reflector.run, changed)
            await anyio.sleep(STORED_S)
            go_on(f"no answer within {STORED_S:g} s")

    def _mark_listed(self, plural: str) -> None:
        self._listed.add(plural)
        self.sources.barred &= plural != POOL.plural
        self.sources.has_crds |= plural == POOL.plural
        self._news.set()

    def _watch_kind(self, tasks: TaskGroup, kind: Kind) -> None:
        def feed(name: str, resource: Resource | None) -> bool:
            before = self.sources.resources[kind].get(name)
            changed = self.sources.set_resource(kind, name, resource)
            same_spec = before is not None and resource is not None and before.spec == resource.spec
            if self._known(kind.plural) and not same_spec:
                self._on_edit(kind)
            self.on_resource()
            return changed

        self._watch(tasks, kind.path(self.namespace), Resource, feed)

    def _watch[T: KubeObject](
        self,
        tasks: TaskGroup,
        path: str,
        item: type[T],
        feed: Callable[[str, T | None], bool],
        field_selector: str = "",
    ) -> None:
        """Start watching the objects at the API path `path`, unless their kind is already watched.

        `feed` gets each changed object's name and content (None if deleted), and returns whether the configuration may
        have changed.
        """
        plural = path.rpartition("/")[2]
        if plural in self._watched:
            return
        self._watched.add(plural)

        def changed(change: Change[T]) -> None:
            if isinstance(change, Synced):
                self._mark_listed(plural)
                return
            may_have_changed = feed(
                change.obj.metadata.name, change.obj if isinstance(change, Upserted) else None
            )
            if may_have_changed:
                self._news.set()

        def set_watching(is_open: bool) -> None:
            if is_open:
                self._interrupted.discard(plural)
                self._absent.discard(plural)
            else:
                self._interrupted.add(plural)

        reflector = Reflector(
            self._client,
            path,
            item,
            field_selector=field_selector,
            rng=self._rng,
            on_trouble=partial(self._handle_trouble, plural),
            on_watching=set_watching,
            per_node=self._on_every_node and plural == "nodes",
        )
        tasks.start_soon(reflector.run, changed)

    def _handle_trouble(self, plural: str, trouble: Trouble | Recovered | ObjectSkipped) -> None:
        if isinstance(trouble, Trouble) and plural != "configmaps":
            barred = trouble.status == 403 and plural == POOL.plural and plural not in self._listed
            if barred or trouble.status == 404:
                self._absent.add(plural)
                self.sources.barred = barred
                self._news.set()
                trouble = Recovered()
            elif trouble.status == 403 and plural in ("secrets", "nodes"):
                self._absent.add(plural)
                self._news.set()
        self._on_trouble(plural, trouble)
