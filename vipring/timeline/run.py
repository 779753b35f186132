"""Runs `vipring timeline`: reads the journals from the cluster or a bundle, and prints their merge."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import anyio
from msgspec.structs import replace

from cluster.api.client import ApiClient
from cluster.errors import ClusterError
from cluster.objects import Service
from cluster.services.slim import read_service
from vipring.health import bundle
from vipring.history.collect import Collector
from vipring.history.collectlosses import read_losses
from vipring.history.incidents import show
from vipring.history.journals import Journals, LossRecord
from vipring.history.merge import merge
from vipring.history.model import Timeline
from vipring.history.select import Window, as_address, of_addresses, select, until
from vipring.kube import bundlefile
from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate, locate_beside, meanings, service_namespaces
from vipring.kube.pods import controllers, reporters, speakers
from vipring.terminal import all_or_nothing, console, fail, print_json, progress_line


def run(
    name: str | None,
    window: Window,
    source: Where | Path,
    namespace: str | None,
    *,
    as_json: bool,
    everything: bool = False,
) -> None:
    """Print the timeline for `window`, optionally for one Service, address or node. `everything` is --all."""
    try:
        if isinstance(source, Path):
            journals = bundle.read_journals(source)
            keys = meanings(name or "", service_namespaces(namespace)).keys
            with all_or_nothing(), bundlefile.evaluating(source):
                _print(journals, window, name, keys, None, as_json=as_json, everything=everything)
        elif name is None:
            where = locate(source, namespace)
            _print(_collect(where), window, None, (), where, as_json=as_json, everything=everything)
        else:
            where, meant = locate_beside(source, namespace, name)
            _print(_collect(where), window, name, meant.keys, where, as_json=as_json, everything=everything)
    except SourceError as error:
        fail(str(error))
    except bundlefile.BundleError as error:
        fail(f"--from {error}", 2)


def _print(
    journals: Journals,
    window: Window,
    name: str | None,
    keys: Sequence[str],
    where: Where | None,
    *,
    as_json: bool,
    everything: bool,
) -> None:
    _require_one(journals)
    start, end = window.bounds(journals.wall)
    if start > end:
        moment = datetime.fromtimestamp(0, UTC) + timedelta(seconds=end)
        # Keep UTC if the conversion fails, as it does on Windows for times before 1970.
        with suppress(OSError):
            moment = moment.astimezone()
        fail(f"the period starts after its end, {moment:%Y-%m-%d %H:%M:%S %Z}", 2)
    found = merge(journals, start)
    if name is not None:
        found = select(found, name, keys) or _by_services(found, name, keys, where)
    if past := end < journals.wall:
        found = until(found, end)
    if as_json:
        print_json(found)
    else:
        show(console, found, past=past, everything=everything)


def _collect(where: Where) -> Journals:
    collector = Collector(where)

    record = LossRecord()

    async def poll(client: ApiClient) -> None:
        nonlocal record
        progress("listing the Pods")
        if not (pods := await speakers(client, where.namespace)):
            raise SourceError(
                f"no speaker in namespace {where.namespace}: without -n, all namespaces are searched"
            )
        reporter_pods = await reporters(client, where.namespace)
        controller_pods = await controllers(client, where.namespace, pods)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(collector.poll, client, pods, reporter_pods, progress)
            record = await read_losses(client, where, controller_pods)

    with progress_line() as progress:
        where.run(poll)
    return replace(collector.journals(), losses=record)


def _require_one(journals: Journals) -> None:
    if not journals.runs:
        why = "".join(
            f"; on {node} {problem.text}" for node, problem in sorted(journals.problems.items())[:1]
        )
        raise SourceError(
            f"no speaker's journal can be read{why}; `vipring members --from-logs` reads their logs"
        )


def _by_services(whole: Timeline, name: str, meant: Sequence[str], where: Where | None) -> Timeline:
    """Filter the timeline for a Service or address that no speaker's event journal mentions, as with BGP only.

    `name` is looked up among the API server's Services. `meant` has the `namespace/name` keys that it may stand for.
    Raises SourceError if nothing matches.
    """
    services = where.run(_services) if where is not None else []
    listed = {service.metadata.key for service in services}
    address = as_address(name)
    key = next((service for service in meant if service in listed), None)
    for service in services:
        addresses = {ingress.ip for ingress in service.status.load_balancer.ingress}
        if service.metadata.key == key or address in addresses:
            return of_addresses(whole, {address} if address is not None else addresses)
    keys = {user for history in whole.addresses for user in history.services} | listed
    alike = sorted(key for key in keys if key.endswith(f"/{name.rpartition('/')[2]}"))
    hint = (
        f"did you mean {alike[0]}?"
        if alike
        else "allowed: NAME or NAMESPACE/NAME of a Service, an address, a node"
    )
    raise SourceError(f"no Service, address or node {name!r} is known; {hint}")


async def _services(client: ApiClient) -> list[Service]:
    try:
        return (await client.list("/api/v1/services", Service, read=read_service))[0]
    except ClusterError:
        # A user who may not list all Services should get the "unknown name" error, not a permission error.
        return []
