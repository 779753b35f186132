"""Finds the sites of Ingresses, HTTPRoutes and IngressRoutes, and the LoadBalancers before them. Pure."""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from cluster.address import parsed
from vipring.health.collecting.topology.listed import Listed
from vipring.health.collecting.topology.traefik import ROUTER, TRAEFIK, Passed, Traefik
from vipring.health.topology import Site
from vipring.kube.apitypes import DetailedService

_Rule = tuple[str, list[str] | None, Passed]
"""One routing rule: its host, the addresses of its Ingress or Gateways (None for an IngressRoute), and its targets."""
_WEB_PORTS: Final = ((80, "TCP"), (443, "TCP"))
_URL_HOST: Final = re.compile(r"\s*\w+://(?:[^/@]*@)?(?:\[([^\]]*)\]|([^/:?$]*(?:\$\w+)?))")
_OWN_HOST: Final = ("$host", "$http_host", "$best_http_host")
_SERVICE_NAME: Final = re.compile(r"([^.]+)\.([^.]+)(\.svc(\..*)?)?")


def sites(listed: Listed, controllers: Mapping[str, str]) -> tuple[Site, ...]:
    """Merge the rules by host. `controllers` maps the LoadBalancers of known ingress controllers to their products.

    An Ingress with no address, or with those of nodes, may be behind any of `controllers`, so it depends on them all.
    """
    traefik = Traefik(listed)
    names = _Names(listed)
    nodes = listed.node_addresses()
    traefiks = {key for key, product in controllers.items() if product == TRAEFIK}
    own = ((host, None, passed) for host, passed in traefik.routes())
    found: dict[str, tuple[set[str], Passed]] = {}
    standard = [*_of_ingresses(listed, traefik), *_of_routes(listed, traefik)]
    for name, addresses, passed in (*standard, *own):
        before, behind = found.setdefault(name, (set(), Passed()))
        entrances: Collection[str] = traefiks if addresses is None else names.entrances(addresses)
        if addresses is not None and not entrances and all(address in nodes for address in addresses):
            entrances = controllers
        before.update(entrances)
        if not traefiks.isdisjoint(entrances):
            traefik.enter(passed)
        backends = set(names.behind(passed.backends))
        lost = set(filter(names.is_unknown, backends)) if addresses is None else set()
        behind.backends |= backends - lost
        behind.unfollowed.update(f"the Service {key}" for key in lost)
        behind.logins |= passed.logins
        behind.unfollowed |= passed.unfollowed
    named = {name for name, _, _ in standard}
    return tuple(replace(_site(name, found, names), of_traefik=name not in named) for name in sorted(found))


def _site(name: str, found: Mapping[str, tuple[set[str], Passed]], names: _Names) -> Site:
    """Build a site, and resolve each login URL to a Service or a site. A URL's path is dropped, as it may be secret."""
    before, passed = found[name]
    entrances = set(before)
    logins = set[str]()
    unfollowed = set(passed.unfollowed)
    for url in passed.logins:
        match = _URL_HOST.match(url)
        host = (match[1] or match[2]).lower() if match else ""
        if keys := names.services(host, {key.partition("/")[0] for key in before}):
            logins.update(names.behind(keys))
        elif host in found:
            entrances |= found[host][0]
            logins |= found[host][1].backends
            unfollowed |= found[host][1].unfollowed
        elif host not in _OWN_HOST:
            unfollowed.add(f"the login service {host}".strip())
    return Site(
        name=name,
        entrances=tuple(sorted(entrances)),
        backends=tuple(sorted(passed.backends)),
        logins=tuple(sorted(logins - passed.backends)),
        unfollowed=tuple(sorted(unfollowed)),
    )


class _Names:
    """Finds Services by their addresses and DNS names."""

    def __init__(self, listed: Listed) -> None:
        self._services = {service.metadata.key: service for service, _ in listed.services}
        self._cluster_ips = {
            ip: key for key, service in self._services.items() for ip in service.spec.cluster_ips
        }
        self._nodes = listed.node_addresses()
        self._users: dict[str, list[DetailedService]] = {}
        for service in self._services.values():
            for entry in service.status.load_balancer.ingress:
                self._users.setdefault(entry.ip or entry.hostname, []).append(service)

    def entrances(self, addresses: Collection[str]) -> list[str]:
        """Return the LoadBalancers at these addresses. If some of them have port 80 or 443, return only those."""
        sharing = [service for address in addresses for service in self._users.get(address, ())]
        web = [
            service
            for service in sharing
            if any((port.port, port.protocol) in _WEB_PORTS for port in service.spec.ports)
        ]
        return [service.metadata.key for service in web or sharing]

    def services(self, host: str, namespaces: Collection[str] = ()) -> list[str]:
        """The Services that a Pod in one of the `namespaces` reaches by this host name or ClusterIP."""
        match = _SERVICE_NAME.fullmatch(host)
        keys = [f"{match[2]}/{match[1]}"] if match else [f"{namespace}/{host}" for namespace in namespaces]
        return [key for key in (*keys, self._cluster_ips.get(host, "")) if key in self._services]

    def is_unknown(self, key: str) -> bool:
        return key not in self._services or self._services[key].spec.type == "ExternalName"

    def behind(self, keys: Collection[str]) -> Iterator[str]:
        """Replace each ExternalName by the Service that it stands for.

        One that stands for an address outside the cluster is dropped.
        """
        for key in keys:
            name = self._services[key].spec.external_name if key in self._services else ""
            if found := self.services(name):
                yield from found
            elif not (parsed(name) and self._nodes) or name in self._nodes or name in self._users:
                yield key


def _of_ingresses(listed: Listed, traefik: Traefik) -> Iterator[_Rule]:
    for ingress in listed.ingresses:
        meta = ingress.metadata
        default = ingress.spec.default_backend
        notes = ingress.metadata.annotations
        addresses = [entry.ip or entry.hostname for entry in ingress.status.load_balancer.ingress]
        rules = [
            (rule.host, [path.backend for path in rule.http.paths] or [default])
            for rule in ingress.spec.rules
        ]
        for host, backends in [*rules, ("", [default])] if default.service else rules:
            keys = {
                f"{meta.namespace}/{backend.service.name}" if backend.service else "a resource"
                for backend in backends
            }
            logins = {url for key, url in notes.items() if key.endswith("/auth-url")}
            passed = Passed(keys, logins, entry_points=notes.get(f"{ROUTER}entrypoints", "").split(","))
            if any(key.endswith("-snippet") and "auth_request " in text for key, text in notes.items()):
                passed.unfollowed.add("an auth_request")
            traefik.follow_named(passed, meta.namespace, notes.get(f"{ROUTER}middlewares", ""))
            yield host or f"Ingress {meta.key}", addresses, passed


def _of_routes(listed: Listed, traefik: Traefik) -> Iterator[_Rule]:
    gateways = {
        ("Gateway", gateway.metadata.namespace, gateway.metadata.name): [
            address.value for address in gateway.status.addresses
        ]
        for gateway in listed.gateways
    }
    for route in listed.routes:
        home = route.metadata.namespace
        # Skip parents that are Services. Those routes belong to a service mesh, and define no website.
        parents = [
            (reference.kind or "Gateway", reference.namespace or home, reference.name)
            for reference in route.spec.parent_refs
            if reference.kind != "Service"
        ]
        addresses = [address for parent in parents for address in gateways.get(parent, ["a foreign address"])]
        keys = {
            f"{backend.namespace or home}/{backend.name}"
            if backend.kind in {"", "Service"}
            else f"{backend.kind} {backend.name}"
            for rule in route.spec.rules
            for backend in rule.backend_refs
        }
        passed = Passed(keys)
        filters = (route_filter for rule in route.spec.rules for route_filter in rule.filters)
        for route_filter in filters:
            if route_filter.extension_ref.kind == "Middleware":
                traefik.follow_named(passed, home, route_filter.extension_ref.name)
            elif route_filter.type in {"ExtensionRef", "ExternalAuth"}:
                passed.unfollowed.add(f"the filter {route_filter.extension_ref.kind or route_filter.type}")
        if parents:
            for host in route.spec.hostnames or [f"HTTPRoute {home}/{route.metadata.name}"]:
                yield host, addresses, passed
