"""Follows Traefik's own kinds to the Services and the login services that a request passes. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

from vipring.health.collecting.facts import ingress_product
from vipring.health.collecting.topology.listed import Listed
from vipring.kube.apitypes import Workload
from vipring.kube.objects import Tree

TRAEFIK: Final = "Traefik"
_HARMLESS: Final = frozenset(
    """addPrefix basicAuth buffering circuitBreaker compress contentType digestAuth encodedCharacters errors grpcWeb
    headers inFlightReq ipAllowList ipWhiteList passTLSClientCert rateLimit redirectRegex redirectScheme replacePath
    replacePathRegex retry stripPrefix stripPrefixRegex""".split()  # noqa: SIM905 - a list would take a line for each
)
"""The middlewares that need no other server for a request that succeeds."""
_OWN_RETRY: Final = "retry@file"
"""The middleware that docs/traefik.md and docs/k3s.md put into a file. Files are not read, so its name is trusted."""
_HOSTS: Final = re.compile(r"(?<!!)\bHost(?:Header|Regexp)?\(((?:\s*[`\"][^`\"]*[`\"]\s*,?)+)\s*\)")
_QUOTED: Final = re.compile(r"[`\"]([^`\"]*)[`\"]")
_IMAGE: Final = re.compile(r"(^|/)(hardened-)?traefik([:@]|$)")
"""Matches Traefik's own image, and RKE2's build of it."""
_CONFIG_FILE: Final = re.compile(r"/etc/traefik/?|(.*/)?traefik\.(toml|ya?ml)")
"""Matches the mounts from which Traefik reads its static configuration without a flag."""
ROUTER: Final = "traefik.ingress.kubernetes.io/router."
"""The prefix of the annotations that configure the router of an Ingress."""
_ENTRY_POINT: Final = re.compile(r"(?:traefik_)?entrypoints[._]([^.]+)[._]http[._]middlewares", re.IGNORECASE)
"""Matches the name of Traefik's flag or environment variable that sets an entry point's middlewares."""


@dataclass(slots=True)
class Passed:
    """What a route's requests depend on: Services by key, login services by URL, and parts that cannot be followed."""

    backends: set[str] = field(default_factory=set)
    logins: set[str] = field(default_factory=set)
    unfollowed: set[str] = field(default_factory=set)
    entry_points: list[str] = field(default_factory=list)
    seen: set[str] = field(default_factory=set)
    """The objects that were visited. Chains and TraefikServices can form cycles."""


class Traefik:
    """Follows the references between Traefik's IngressRoutes, Middlewares and TraefikServices."""

    def __init__(self, listed: Listed) -> None:
        self._routes = listed.traefik.get("IngressRoutes", ())
        self._objects = {
            (kind, _qualified(each.metadata.namespace, each.metadata.name)): each
            for kind, objects in listed.traefik.items()
            for each in objects
        }
        self._of_entry_points = [
            (found[1].lower(), str(names or ""))
            for each in (*listed.deployments, *listed.daemon_sets)
            if runs_traefik(each)
            for container in each.spec.template.spec.containers
            for flag, names in (
                *container.flags.items(),
                *((one.name, one.value) for one in container.env or ()),
            )
            if (found := _ENTRY_POINT.fullmatch(flag))
        ]

    def routes(self) -> Iterator[tuple[str, Passed]]:
        """Yield each host of each rule of the IngressRoutes."""
        for each in self._routes:
            home = each.metadata.namespace
            points = each.spec.get("entryPoints")
            for rule in _trees(each.spec.get("routes")):
                passed = Passed(entry_points=[*map(str, points)] if isinstance(points, list) else [])
                self._services(passed, home, _trees(rule.get("services")))
                self._middlewares(passed, home, _trees(rule.get("middlewares")))
                if each.spec.get("parentRefs"):
                    passed.unfollowed.add("a parent IngressRoute")
                hosts = _QUOTED.findall("".join(_HOSTS.findall(str(rule.get("match")))))
                for host in hosts or [f"IngressRoute {each.metadata.key}"]:
                    yield host, passed

    def enter(self, passed: Passed) -> None:
        """Add the middlewares that Traefik's flags attach to the route's entry points.

        A route that names none uses all.
        """
        wanted = {each.strip().lower() for each in passed.entry_points} - {""}
        for point, names in self._of_entry_points:
            if point in wanted or not wanted:
                self.named(passed, "", names)

    def named(self, passed: Passed, home: str, names: str) -> None:
        """Add middlewares whose names are separated by commas."""
        self._middlewares(passed, home, [{"name": each.strip()} for each in names.split(",") if each.strip()])

    def _services(self, passed: Passed, home: str, references: Iterable[Tree]) -> None:
        for each in references:
            self._middlewares(passed, home, _trees(each.get("middlewares")))
            if each.get("kind") != "TraefikService" and "@" not in str(each.get("name")):
                passed.backends.add(f"{each.get('namespace') or home}/{each.get('name')}")
                continue
            for namespace, kind, body in self._visit(passed, "TraefikService", home, each):
                # A mirror's answer is dropped, so only the main Service counts.
                parts = [body] if kind == "mirroring" else _trees(body.get("services"))
                self._services(passed, namespace, parts)
                if not parts:
                    passed.unfollowed.add(f"the TraefikService {each.get('name')}")

    def _middlewares(self, passed: Passed, home: str, references: Iterable[Tree]) -> None:
        for each in references:
            for namespace, kind, body in self._visit(passed, "Middleware", home, each):
                if kind == "forwardAuth":
                    passed.logins.add(str(body.get("address")))
                elif kind == "chain":
                    self._middlewares(passed, namespace, _trees(body.get("middlewares")))
                elif kind not in _HARMLESS or "redis" in body:
                    passed.unfollowed.add(f"the {kind} of the Middleware {each.get('name')}")

    def _visit(
        self, passed: Passed, kind: str, home: str, reference: Tree
    ) -> Iterator[tuple[str, str, Tree]]:
        """Look up a referenced Traefik object, unless it was visited before.

        Yield (namespace, key, value) for its spec.
        """
        written = str(reference.get("name"))
        name, _, provider = written.partition("@")
        key = _qualified("" if provider else str(reference.get("namespace") or home), name)
        if provider == "internal" or written == _OWN_RETRY or f"{kind} {key}" in passed.seen:
            return
        found = self._objects.get((f"{kind}s", key)) if provider in {"", "kubernetescrd"} else None
        if found is None:
            passed.unfollowed.add(f"the {kind} {written}")
            return
        passed.seen.add(f"{kind} {key}")
        for part, body in found.spec.items():
            yield found.metadata.namespace, part, body if isinstance(body, dict) else {}


def runs_traefik(workload: Workload) -> bool:
    """Whether a workload runs Traefik. Its image counts too, because hand-written manifests lack the chart's labels."""
    template = workload.spec.template
    images = (_IMAGE.search(each.image) for each in template.spec.containers)
    return ingress_product(template.metadata.labels) == TRAEFIK or any(images)


def has_config_file(workload: Workload) -> bool:
    """Whether a Traefik reads its static configuration from a file, instead of from flags or variables."""
    containers = workload.spec.template.spec.containers
    flags = (flag.lower() for each in containers for flag in each.flags)
    mounts = (mount.mount_path for each in containers for mount in each.volume_mounts)
    return "configfile" in flags or any(map(_CONFIG_FILE.fullmatch, mounts))


def names_resolver(listed: Listed) -> bool:
    """Whether an Ingress or an IngressRoute asks one of Traefik's resolvers for its certificate."""
    settings = _trees([each.spec.get("tls") for each in listed.traefik.get("IngressRoutes", ())])
    return any(each.get("certResolver") for each in settings) or any(
        each.metadata.annotations.get(f"{ROUTER}tls.certresolver") for each in listed.ingresses
    )


def _qualified(namespace: str, name: str) -> str:
    """Return Traefik's internal name for an object: the words of its namespace and name, joined by dashes."""
    return "-".join(re.findall(r"[^\W_]+", f"{namespace} {name}"))


def _trees(value: object) -> list[Tree]:
    return [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []
