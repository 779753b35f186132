"""Follows a request to each LoadBalancer and each site, and gathers the risks on its way. Pure."""

import dataclasses
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from reporter.status import Spared
from vipring.forecast.addresses import Addresses
from vipring.forecast.installation import Installation
from vipring.forecast.outages import NOT_FOLLOWED, Risk, Step, unknown
from vipring.forecast.pods import Pods
from vipring.forecast.steps import API_SERVERS, Steps
from vipring.health.checks.deadendpoints import exposed_protocol, exposed_services
from vipring.health.snapshot import ServiceFacts, Snapshot
from vipring.health.topology import Announcement, Backend, Site, Topology

Key = tuple[str, str]
"""Identifies a row of the forecast by its kind (service, site or dns) and its name."""


class Paths:
    """Collects in `risks` the risks of each site and Service, for one load balancer.

    `left_out` names those that have no ready endpoint or address, or belong to another load balancer.
    """

    def __init__(
        self, snapshot: Snapshot, topology: Topology, installation: Installation, steps: Steps
    ) -> None:
        self._topology = topology
        self._installation = installation
        self._steps = steps
        self._addresses = Addresses(snapshot, topology, installation, steps)
        self._exposed = exposed_services(snapshot)
        self._services: dict[str, ServiceFacts] = {}
        self._sites: dict[str, Site] = {}
        self.left_out: list[str] = []
        for service in snapshot.services:
            if snapshot.announces_class(service) and service.addresses and self._serves(service.key):
                self._services[service.key] = service
            else:
                self.left_out.append(service.key)
        for site in topology.sites:
            reached = not site.entrances or any(key in self._services for key in site.entrances)
            if reached and (not site.backends or any(map(self._serves, site.backends))):
                self._sites[site.name] = site
            else:
                self.left_out.append(site.name)
        self._backends_of = {
            row: [key for key in keys if key in topology.backends] for row, keys in self._passed()
        }
        self._rows_of: dict[str, set[Key]] = {}
        self._services_of: dict[str, set[str]] = {}
        for row, keys in self._backends_of.items():
            for key in keys:
                self._rows_of.setdefault(key, set()).add(row)
        for key in self._rows_of:
            for pod in topology.backends[key].endpoints:
                self._services_of.setdefault(pod.owner, set()).add(key)
        self.risks: dict[Key, list[Risk]] = {}
        self.risks = self._judged(self._backends_of, topology, installation)

    def after(self, step: Step) -> dict[Key, list[Risk]]:
        """Return the risks that would remain after a step, for the rows that it can change."""
        topology = self._topology
        have = self._installation
        if step.workload or step.service:
            keys = self._services_of.get(step.workload, ()) if step.workload else [step.service]
            changed = {key: _changed(topology.backends[key], step) for key in keys}
            affected = (key for key in keys if key == step.service or changed[key] != topology.backends[key])
            rows = {row for key in affected for row in self._rows_of[key]}
            # There can be a step for each Service, so a copy of all backends would take quadratic time.
            needed = {key: topology.backends[key] for row in rows for key in self._backends_of[row]}
            return self._judged(rows, replace(topology, backends=needed | changed), have, step.service)
        if step == API_SERVERS:
            topology = replace(topology, api_servers=(*topology.api_servers, "", ""))
        elif step == self._steps.reporter and have.kind != "metallb":
            resets = bool(have.avoiding) or have.resets
            have = dataclasses.replace(have, has_reporter=True, reported=have.speakers, resets=resets)
        else:
            return {
                row: [each for each in risks if each.step != step]
                for row, risks in self.risks.items()
                if any(each.step == step for each in risks)
            }
        return self._judged(self.risks, topology, have)

    def _passed(self) -> Iterator[tuple[Key, Iterable[str]]]:
        """Yield each row, with the Services that its requests depend on."""
        for key in self._services:
            yield ("service", key), [key]
        for site in self._sites.values():
            controls = (one for key in site.entrances for one in self._controls(key))
            yield ("site", site.name), [*site.entrances, *controls, *site.logins, *site.backends]
        for key in filter(self._serves, self._topology.dns):
            yield ("dns", key), [key]

    def _judged(
        self, rows: Iterable[Key], topology: Topology, have: Installation, made_local: str = ""
    ) -> dict[Key, list[Risk]]:
        """Find the risks of these rows. `made_local` is a Service that a step gives policy Local."""
        pods = Pods(topology, have, self._steps)
        found: dict[Key, list[Risk]] = {}
        # Sorting puts the Services first, so that each site can reuse the risks of its ingress controller's Service.
        for kind, name in sorted(rows):
            if kind == "service":
                service = self._services[name]
                if name == made_local:
                    service = replace(service, local=True)
                risks = self._service(service, topology.backends.get(name), pods)
            elif kind == "site":
                risks = self._site(self._sites[name], pods, found)
            else:
                risks = pods.risks(name, inside=True)
            found[kind, name] = _merged(risks)
        return found

    def _serves(self, key: str) -> bool:
        return key not in self._topology.backends or bool(self._topology.backends[key].endpoints)

    def _controls(self, key: str) -> tuple[str, ...]:
        return self._topology.backends.get(key, Backend()).configured_by

    def _service(self, service: ServiceFacts, backend: Backend | None, pods: Pods) -> Iterator[Risk]:
        key = service.key
        avoiding = self._installation.avoiding
        found = [self._addresses.announced.get(each, Announcement()) for each in service.addresses]
        last = pods.last_pods(key) if service.local else None
        endpoints = backend.endpoints if backend else ()
        changed = service.local != self._services[key].local or any(each.assumed for each in endpoints)
        after = tuple(each.node for each in endpoints) if changed else ()
        for address in service.addresses:
            yield from self._addresses.risks(
                address, min(last.nodes) if last else "", after, local=service.local
            )
        if not service.local:
            entries = {node for each in found for node in (*each.candidates, *each.routing_nodes)}
            avoided = None if avoiding is None else bool(avoiding) and entries <= avoiding
            suited = key not in self._exposed and not exposed_protocol(service)
            local = self._steps.local_policy(service)
            for risk in pods.risks(key, inside=False, avoided=suited and avoided):
                yield risk._replace(alternatives=(*risk.alternatives, local)) if local else risk
        elif backend is None or (avoiding and any(each.spread for each in found)):
            # Under policy Local, only spreading sends a request to another node's Pod.
            yield from pods.risks(key, inside=False, avoided=True, local=True)
        elif last:
            yield last

    def _site(self, site: Site, pods: Pods, judged: dict[Key, list[Risk]]) -> Iterator[Risk]:
        nodes = self._installation.nodes
        behind = [risk for key in site.backends for risk in pods.risks(key, inside=True)]
        lost = [] if site.entrances else [unknown(nodes, "no LoadBalancer is known to lead to it")]
        added = [unknown(nodes, f"the forecast cannot follow {what}") for what in site.unfollowed]
        for key in site.logins:
            if not self._serves(key):
                added.append(unknown(nodes, f"its login service {key} has no ready endpoint"))
            added += _through(key, pods.risks(key, inside=True))
        yield from map(_only_warning, lost) if site.of_traefik else lost
        yield from behind
        yield from map(_only_warning, added)
        for key in site.entrances:
            row = "service", key
            yield from _through(key, judged[row] if row in judged else self.risks.get(row, []))
            # If the proxy's control plane dies together with a backend, the proxy keeps sending to that dead Pod.
            for control in self._controls(key):
                if (last := pods.last_pods(control)) and any(last.nodes <= each.nodes for each in behind):
                    yield from _through(control, [last])


def _only_warning(risk: Risk) -> Risk:
    """Give an unknown outage the cause NOT_FOLLOWED, so that it causes a warning but no exit status of 2."""
    return risk._replace(cause=NOT_FOLLOWED) if risk.cause == "unknown" else risk


def _through(key: str, risks: Iterable[Risk]) -> Iterator[Risk]:
    return (each._replace(because=f"{key}: {each.because}", through=key) for each in risks)


def _changed(backend: Backend, step: Step) -> Backend:
    """Return a Service's endpoints as they would be after `step`. A new toleration or policy leaves them unchanged."""
    own = [each for each in backend.endpoints if each.owner == step.workload]
    if step.id == "optIn":
        own = [replace(each, spared="") for each in own]
    elif step.nodes:
        spared = "" if own[0].spared == Spared.LAST_ENDPOINT else own[0].spared
        own = [replace(own[0], node=node, spared=spared, assumed=True) for node in step.nodes]
    others = (each for each in backend.endpoints if each.owner != step.workload)
    return replace(backend, endpoints=(*own, *others))


def _merged(risks: Iterator[Risk]) -> list[Risk]:
    """Join the risks that differ only in their nodes."""
    nodes: dict[Risk, set[str]] = {}
    for each in risks:
        nodes.setdefault(each._replace(nodes=frozenset()), set()).update(each.nodes)
    return [each._replace(nodes=found) for each, found in nodes.items()]
