"""The document of `vipring doctor --json`, and the hint that follows its text. Pure."""

import msgspec

from cluster.annotations import PING
from vipring.health.catalog import CATALOG, Finding
from vipring.health.inspection import Connection, Inspection
from vipring.health.overview import Overview, Verdict, overview
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import counted


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True):
    """The output of `doctor --json`. The fields' docstrings are a table of docs/reference/status.md."""

    verdict: Verdict
    """As in `status`."""
    summary: str
    """As in `status`."""
    taken: str
    """As in `status`."""
    source: str
    """As in `status`."""
    namespace: str
    """As in `status`."""
    findings: tuple[Finding, ...]
    """As in `status`, with those of the slower checks."""
    connections: tuple[Connection, ...] | None
    """The [test connections](#connections), or null without `--connect`."""


def diagnosis(snapshot: Snapshot) -> Diagnosis:
    """Run the checks on a snapshot, and return the overall health with the findings."""
    known = overview(snapshot)
    seen = snapshot.inspection or Inspection()
    verdict, summary = _judged(known, seen)
    return Diagnosis(
        verdict=verdict,
        summary=summary,
        taken=known.taken,
        source=known.source,
        namespace=known.namespace,
        findings=known.findings,
        connections=seen.connections,
    )


def ping_hint(snapshot: Snapshot) -> str:
    """Say how addresses come to answer ping, if all test connections opened and some address is on layer 2.

    People who test with ping take its silence for a fault. In IPVS mode, the kernel answers anyway.
    """
    seen = snapshot.inspection or Inspection()
    connections = seen.connections or ()
    pool = next((each.pool for each in connections if each.owner), "")
    ipvs = seen.kube_proxy is not None and seen.kube_proxy.ipvs
    if not pool or ipvs or any(each.outcome != "connected" for each in connections):
        return ""
    hint = "addresses do not answer ping by default; to turn that on"
    if snapshot.table is not None and snapshot.table.config.source != "resources":
        return f"{hint}, give the ConfigMap the annotation {PING}={pool}"
    namespace = snapshot.config_namespace or snapshot.namespace
    return f"{hint}, run `kubectl annotate ipaddresspool -n {namespace} {pool} {PING}=true`"


def _judged(known: Overview, seen: Inspection) -> tuple[Verdict, str]:
    faults = {
        (finding.id, finding.severity)
        for finding in known.findings
        if finding.severity != "note" and not finding.may_hide_faults
    }
    if known.verdict == "unknown" and seen.before_install:
        return "unknown", "Cannot tell whether the cluster is ready for vipring: not everything was checked."
    if known.verdict == "unknown":
        return known.verdict, known.summary
    if faults == {("ConnectionFailed", "warning")}:
        return (
            "unknown",
            "Cannot tell whether clients are affected, but this machine does not reach every address.",
        )
    doubtful = any(CATALOG[each.id].caveat for each in known.findings)
    if not faults and not doubtful and any(each.id == "NotChecked" for each in known.findings):
        return known.verdict, "There is no error or warning, but not everything was checked."
    if seen.before_install:
        return (
            known.verdict,
            "The cluster is not ready for vipring." if faults else "The cluster is ready for vipring.",
        )
    if seen.connections is None:
        return known.verdict, known.summary
    opened = sum(each.opened for each in seen.connections)
    total = counted(sum(1 + each.repeats for each in seen.connections), "connection")
    return known.verdict, f"{known.summary.removesuffix('.')}, {opened} of {total} opened."
