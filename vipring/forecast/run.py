"""Runs `vipring forecast`: reads a cluster or a support bundle, and prints the result."""

from pathlib import Path
from typing import Final

import anyio
from msgspec.structs import replace

from cluster.text import few, shown
from vipring.forecast.document import Forecast, ForecastError, exceeding, forecast
from vipring.forecast.render import show
from vipring.health import bundle
from vipring.health.collecting.collect import collector
from vipring.health.collecting.topology.reader import read_topology
from vipring.health.snapshot import Snapshot
from vipring.kube import bundlefile
from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate
from vipring.kube.scale import Progress
from vipring.terminal import console, fail, print_json, progress_line, tell

_LINE: Final = 1000


def from_bundle(path: Path, node: str | None) -> Forecast:
    """Make the forecast from a saved support bundle. Exits with 2 if that fails."""
    try:
        snapshot = bundle.read_snapshot(path)
        with bundlefile.evaluating(path):
            found = forecast(snapshot, node)
    except bundlefile.BundleError as error:
        fail(f"--from {error}", 2)
    except ForecastError as error:
        fail(shown(str(error), _LINE), 2)
    tell(shown(f"as of {snapshot.taken}"))
    return found


def from_cluster(where: Where, namespace: str | None, node: str | None) -> Forecast:
    """Make the forecast from a live cluster. Exits with 2 if that fails."""
    try:
        where = locate(where, namespace, assume=tell)
        with progress_line() as progress:
            return forecast(anyio.run(_snapshot, where, progress), node, where.flags)
    except (SourceError, ForecastError) as error:
        fail(shown(str(error), _LINE), 2)


async def _snapshot(where: Where, progress: Progress) -> Snapshot:
    async with collector(where) as opened:
        snapshot = await opened.snapshot(progress)
        if not opened.pods:
            return snapshot
        progress("reading the Pods and routes")
        return replace(snapshot, topology=await read_topology(opened.client, opened.pods))


def conclude(found: Forecast, limit_s: float | None, *, everything: bool, as_json: bool) -> None:
    """Print the forecast. Exits with 1 if an outage can exceed the limit, and with 2 if that is unknown."""
    if as_json:
        print_json(found)
    else:
        show(console, found, everything=everything)
    if limit_s is not None:
        longer, unknown = exceeding(found, limit_s)
        if longer:
            fail(f"the outage can exceed {limit_s:g} s for {few(longer)}")
        if found.unread:
            errors = "; ".join(dict.fromkeys(found.unread.values()))
            fail(
                shown(
                    f"the outage is unknown, because {few(found.unread)} could not be read: {errors}", _LINE
                ),
                2,
            )
        if unknown:
            fail(f"the outage is unknown for {few(unknown)}", 2)
