"""Runs `vipring timeline`: reads the journals from the cluster or a bundle, and prints their merge."""

from __future__ import annotations

from pathlib import Path

import anyio
import msgspec

from cluster.errors import ClusterError
from cluster.objects import Service
from vipring.history.collect import Collector
from vipring.history.incidents import show
from vipring.history.journals import Journals
from vipring.history.merge import merge
from vipring.history.model import Timeline
from vipring.kube import bundlefile
from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate
from vipring.kube.pods import speakers
from vipring.terminal import console, fail, print_json
from vipring.timeline.select import as_address, of_addresses, select


class _Bundle(msgspec.Struct):
    """The part of `doctor --bundle` that this command reads."""

    journals: Journals


def run(
    name: str | None, seconds: float, source: Where | Path, namespace: str | None, *, as_json: bool
) -> None:
    """Print the last so many seconds, of everything or of one name."""
    where = None
    try:
        if isinstance(source, Where):
            where = locate(source, namespace)
            journals = anyio.run(_collect, where)
        else:
            journals = _read(source)
        _require_one(journals)
        found = merge(journals, journals.wall - seconds)
        if name is not None:
            found = select(found, name) or _by_services(found, name, where)
    except (SourceError, ClusterError) as error:
        fail(str(error))
    if as_json:
        print_json(found)
    else:
        show(console, found)


async def _collect(where: Where) -> Journals:
    collector = Collector(where)
    async with where.client() as client:
        pods = await speakers(client, where.namespace)
        if not pods:
            raise SourceError(f"no speaker in namespace {where.namespace}: without -n, all are searched")
        await collector.poll(client, pods)
    return collector.journals()


def _read(path: Path) -> Journals:
    try:
        return bundlefile.read(path, _Bundle).journals
    except bundlefile.BundleError as error:
        fail(f"--from {error}", 2)


def _require_one(journals: Journals) -> None:
    if not journals.runs:
        why = "".join(
            f"; on {node} {problem.text}" for node, problem in sorted(journals.problems.items())[:1]
        )
        raise SourceError(
            f"no speaker's journal can be read{why}; `vipring members --from-logs` reads their logs"
        )


def _by_services(whole: Timeline, name: str, where: Where | None) -> Timeline:
    """The part about a Service or address that no journal names, such as one that BGP advertises."""
    services = anyio.run(_services, where) if where is not None else []
    key, address = name if "/" in name else f"default/{name}", as_address(name)
    for service in services:
        addresses = {each.ip for each in service.status.load_balancer.ingress}
        if service.metadata.key == key or address in addresses:
            return of_addresses(whole, {address} if address is not None else addresses)
    keys = {each for one in whole.addresses for each in one.services} | {
        each.metadata.key for each in services
    }
    alike = sorted(each for each in keys if each.endswith(f"/{name}"))
    hint = (
        f"did you mean {alike[0]}?"
        if alike
        else "allowed: NAME or NAMESPACE/NAME of a Service, an address, a node"
    )
    raise SourceError(f"no Service, address or node {name!r} is known; {hint}")


async def _services(where: Where) -> list[Service]:
    async with where.client() as client:
        try:
            return (await client.list("/api/v1/services", Service))[0]
        except ClusterError:
            # A user who may read only the speakers' namespace still gets the line about the name.
            return []
