"""Watches the Kubernetes objects, passes their changes to the Decider, and applies and logs each configuration."""

import random
import time
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Never

import anyio
import structlog
from msgspec.structs import replace

from cluster import markedpods
from cluster.address import by_number
from cluster.api.backoff import Backoff
from cluster.api.client import ApiClient
from cluster.api.connections import Connections
from cluster.api.reflector import Reflector
from cluster.api.watch import Change, Deleted, ObjectSkipped, Recovered, Synced, Trouble, Upserted
from cluster.api.wire import KubeObject
from cluster.config.held import as_announced
from cluster.config.model import Config
from cluster.config.reading import MISSING, no_pool
from cluster.config.sources import Reading
from cluster.configwatch import ConfigWatch
from cluster.lognames import CommonLog
from cluster.objects import SERVICE_NAME, ConfigMap, EndpointSlice, Node, Pod, Service
from cluster.services.slicewatch import SliceWatch
from cluster.services.slim import LOAD_BALANCERS, read_announceable, read_node
from cluster.text import few
from speaker.kube.drill import Drill, end
from speaker.kube.ownpod import OwnPod
from speaker.kube.resettargets import api_servers, marked_nodes
from speaker.lognames import AddressLog, BgpLog
from speaker.options import SpeakerOptions
from speaker.state import SpeakerState

log = structlog.get_logger()


class KubernetesWatches:
    """Lists and watches the Kubernetes resources that a speaker needs.

    It keeps only the LoadBalancer Services of the speaker's class, and their EndpointSlices. `put` queues each change
    for the main loop, which alone changes the Decider. The loop sets the event `api_synced` when all initial lists are
    complete, and calls `on_pods` for each change of a speaker Pod.
    """

    def __init__(
        self,
        *,
        options: SpeakerOptions,
        state: SpeakerState,
        rng: random.Random,
        put: Callable[[Callable[[], None]], None],
        on_pods: Callable[[], None] = lambda: None,
    ) -> None:
        self._options = options
        self._state = state
        self._rng = rng
        self._put = put
        self._on_pods = on_pods
        self._namespace = ""
        self._drill = Drill(options.node_name)
        self._may_list_slices = anyio.Event()
        """Set once the Services and Nodes are listed, because they determine which EndpointSlice data is kept."""
        self.own_pod = OwnPod(options.node_name)
        self.api_synced = anyio.Event()
        self.resources_came = anyio.Event()

    def create_watches(self, client: ApiClient) -> list[Callable[[], Coroutine[object, object, Never]]]:
        """Return one coroutine function for each watched resource kind. Each runs until cancelled.

        From now on, startup waits for the first list of these kinds.
        """
        options = self._options
        namespace = options.namespace or client.namespace
        self._namespace = namespace
        config = ConfigWatch(
            client,
            namespace=namespace,
            config_name=options.config_name,
            lb_class=options.lb_class,
            rng=self._rng,
            on_reading=lambda reading: self._put(partial(self.take_reading, reading)),
            on_trouble=self._record_trouble,
            on_every_node=True,
        )
        services = Reflector(
            client,
            "/api/v1/services",
            Service,
            field_selector=LOAD_BALANCERS,
            selectors_optional=True,
            read=partial(read_announceable, options.lb_class),
            rng=self._rng,
            on_trouble=partial(self._record_trouble, "services"),
        )
        nodes = Reflector(
            client,
            "/api/v1/nodes",
            Node,
            read=read_node,
            per_node=True,
            rng=self._rng,
            on_trouble=partial(self._record_trouble, "nodes"),
        )
        slices = SliceWatch(
            client, nodes.store, rng=self._rng, on_trouble=partial(self._record_trouble, "endpointslices")
        )
        self._state.api.awaited |= {"configmaps"}
        on_service = self._register_handler("services", self._apply_service, config.service, slices.service)
        on_slice = self._register_handler("endpointslices", partial(self._apply_slice, slices))
        on_node = self._register_handler("nodes", self._apply_node)
        made: list[Callable[[], Coroutine[object, object, Never]]] = [
            partial(services.run, on_service),
            partial(self._watch_slices, slices, on_slice),
            partial(nodes.run, on_node),
            config.run,
        ]
        if options.ring is not None:
            pods = Reflector(
                client,
                f"/api/v1/namespaces/{options.ring.namespace}/pods",
                Pod,
                label_selector=options.ring.labels,
                per_node=True,
                rng=self._rng,
                on_trouble=partial(self._record_trouble, "pods"),
            )
            on_pod = self._register_handler("pods", self._apply_pod)
            made.append(partial(pods.run, on_pod))
            if options.resets:
                made += self._create_reset_watches(client)
        return made

    def _create_reset_watches(
        self, client: ApiClient
    ) -> list[Callable[[], Coroutine[object, object, Never]]]:
        """Return the watches that connection resets need: API server endpoints, and the reporter's list of dead Pods.

        The speaker starts announcing without waiting for these watches to sync. The reporter updates its list just
        after a node dies, so the list's watch reconnects immediately when an API server dies.
        """
        relay = self._state.relay
        slices = Reflector(
            client,
            "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
            EndpointSlice,
            label_selector=f"{SERVICE_NAME}=kubernetes",
            rng=self._rng,
            on_trouble=partial(self._record_trouble, "apiservers"),
        )
        published = Reflector(
            client,
            f"/api/v1/namespaces/{self._namespace}/configmaps",
            ConfigMap,
            field_selector=f"metadata.name={markedpods.NAME}",
            rng=self._rng,
            backoff=Backoff(self._rng, cap_s=10.0, few_clients=True),
            on_trouble=partial(self._record_trouble, "markedpods"),
        )
        # Ignore connection errors here, because the other watches already report an unreachable API server.
        urgent = Connections(client.separate, on_error=lambda _: None)
        relay.on_api_server_dead(urgent.renew)

        def read_slices() -> None:
            relay.set_api_servers(api_servers(slices.store.values()))

        def read_published() -> None:
            nodes, errors = marked_nodes(published.store.values())
            relay.set_marked(nodes)
            self._state.reporter_installed = bool(published.store)
            if errors:
                self._record_trouble("markedpods", ObjectSkipped(errors[0]))

        return [
            partial(slices.run, lambda _: self._put(read_slices)),
            partial(urgent.run, partial(published.run, lambda _: self._put(read_published))),
        ]

    async def _watch_slices(
        self, slices: SliceWatch, handler: Callable[[Change[EndpointSlice]], None]
    ) -> Never:
        await self._may_list_slices.wait()
        await slices.run(handler)

    def _register_handler[T: KubeObject](
        self,
        kind: str,
        handle: Callable[[Upserted[T] | Deleted[T]], None],
        *also: Callable[[Change[T]], None],
    ) -> Callable[[Change[T]], None]:
        """Return the watch callback for a resource kind, and make startup wait for that kind's initial list.

        The callback passes each change to `also` at once, and to `handle` in the main loop.
        """
        self._state.api.awaited |= {kind}

        def changed(change: Change[T]) -> None:
            for listener in also:
                listener(change)
            if isinstance(change, Synced):
                self._put(partial(self._mark_synced, kind))
            else:
                self._put(partial(self._count_and_handle, partial(handle, change)))

        return changed

    def _count_and_handle(self, handle: Callable[[], None]) -> None:
        self._state.api.updates += 1
        handle()

    def _record_trouble(self, kind: str, trouble: Trouble | Recovered | ObjectSkipped) -> None:
        self._state.api.update_errors += isinstance(trouble, ObjectSkipped)
        line = self._state.api.troubles.note(kind, trouble, time.monotonic())
        if line:
            getattr(log, line.level)(line.event, **line.fields)

    def _mark_synced(self, kind: str) -> None:
        self._state.api.listed.add(kind)
        if kind == "services":
            for responder in self._state.responders:
                responder.earlier_use.note_start()
        if kind == "pods":
            self._on_pods()
        if {"services", "nodes"} <= self._state.api.listed:
            self._may_list_slices.set()
        if self._state.api.synced and not self.api_synced.is_set():
            log.info(CommonLog.STATE_SYNCED, services=len(self._state.decider.services))
            if self._state.decider.config is None and self._state.config.error is None:
                self._log_no_config()
            self.api_synced.set()

    def _apply_service(self, change: Upserted[Service] | Deleted[Service]) -> None:
        if isinstance(change, Deleted):
            self._state.decider.remove_service(change.obj.metadata.key)
        else:
            self._state.decider.set_service(change.obj)

    def _apply_slice(
        self, slices: SliceWatch, change: Upserted[EndpointSlice] | Deleted[EndpointSlice]
    ) -> None:
        decider = self._state.decider
        old = None
        if isinstance(change, Deleted):
            decider.remove_slice(change.obj)
        else:
            old = change.old
            decider.set_slice(change.obj, old)
        for key in {change.obj.service_key, old and old.service_key}:
            if key and decider.needs_slices(key):
                slices.list_again(key)

    def _apply_node(self, change: Upserted[Node] | Deleted[Node]) -> None:
        if isinstance(change, Deleted):
            self._state.decider.remove_node(change.obj.metadata.name)
            self._state.peers.remove_node(change.obj.metadata.name)
            self._state.ring.node_gone(change.obj.metadata.name)
        elif _differs(change):
            self._state.decider.set_node(change.obj)
            self._state.peers.set_node(change.obj)
            self._state.reboots.set_node(change.old, change.obj, time.monotonic())
            for responder in self._state.responders:
                responder.node_seen(change.obj.metadata.name)

    def _apply_pod(self, change: Upserted[Pod] | Deleted[Pod]) -> None:
        if isinstance(change, Deleted):
            self._state.peers.remove_pod(change.obj.metadata.name)
            self.own_pod.remove_pod(change.obj.metadata.name)
            self._on_pods()
        elif _differs(change):
            self._state.peers.set_pod(change.obj)
            self.own_pod.set_pod(change.obj)
            value = self._drill.handle_pod(change.obj)
            if value is not None:
                end(value, [responder.pid for responder in self._state.responders])
            self._on_pods()

    def take_reading(self, reading: Reading) -> None:
        """Apply and log a configuration that was read from the ConfigMap or the CRDs."""
        state = self._state
        state.api.updates += reading.about is not None
        state.decider.configured_by = reading.about
        state.decider.peer_objects = reading.peers
        state.config.source = reading.source
        state.config.unused = reading.unused
        if reading.source == "resources" and reading.found != MISSING:
            self.resources_came.set()
        # At startup, a missing configuration is logged only after all initial lists are complete.
        if reading.found != MISSING or "configmaps" in state.api.listed:
            config = state.config.take(reading.found)
            if config is not None:
                self._accept(config)
            elif state.config.error is None:
                self._log_no_config()
            if state.config.error is not None:
                state.api.update_errors += 1
                log.error(CommonLog.CONFIG_STALE, **self._source(), error=state.config.error)
        self._mark_synced("configmaps")

    def retry_config(self) -> None:
        """Accept a configuration that was rejected for having no pool for an address, once that is no longer in use."""
        config = self._state.config.retry()
        if config is not None:
            self._accept(config)

    def _accept(self, config: Config) -> None:
        self._state.config.on_change()
        self._state.decider.set_config(as_announced(config))
        log.info(CommonLog.CONFIG_LOADED, **self._source(), pools=[pool.name for pool in config.pools])
        for warning in config.remarks:
            log.warning(AddressLog.CONFIG_REMARK, **self._source(), msg=warning)
        if config.held:
            log.info(CommonLog.WAITING_FOR_POOL, ips=few(map(str, sorted(config.held, key=by_number))))
        for peer in config.peers_without_password:
            log.error(BgpLog.PEER_PASSWORD_UNKNOWN, peer=peer.name)

    def _log_no_config(self) -> None:
        why = {"why": no_pool(self._namespace)} if self._state.config.source == "resources" else {}
        log.warning(CommonLog.NO_CONFIG, **self._source(), **why)

    def _source(self) -> dict[str, str]:
        """Return the log field with the ConfigMap's name, or no field if the configuration comes from CRDs."""
        return {"configmap": self._options.config_name} if self._state.config.source == "configmap" else {}


def _differs(change: Upserted[Node] | Upserted[Pod]) -> bool:
    """Whether a field that speakers read has changed.

    A kubelet's periodic status update changes only the resourceVersion.
    """
    new = change.obj
    old = change.old
    if old is None:
        return True
    return old != replace(new, metadata=replace(new.metadata, resource_version=old.metadata.resource_version))
