"""The tables that `make generate` writes from docstrings."""

import ast
from collections.abc import Callable, Iterator
from enum import StrEnum
from pathlib import Path

import msgspec
import pytest
from prometheus_client.core import GaugeMetricFamily

from cluster.config.resources import specs
from tools.generate import source, tables
from tools.generate.chart import SourceError
from tools.generate.files import ROOT
from tools.generate.tables import (
    alerts,
    codes,
    events,
    findings,
    logs,
    metrics,
    readiness,
    resources,
    structs,
)


class Leg(msgspec.Struct):
    former: str = msgspec.field(name="from")
    """Where it
    began."""


class Named(msgspec.Struct):
    name: str
    """Its name."""


class Trip(Named):
    legs: tuple[Leg, ...]
    """Its legs."""
    last: Leg | None
    """The last one."""
    drivers: dict[str, Named]
    """By car."""


class Unexplained(msgspec.Struct):
    seconds: int


class Ending(StrEnum):
    ARRIVED = "arrived"
    """All went well."""


class Vague(StrEnum):
    OTHER = "other"


class Timers(msgspec.Struct):
    pause: str = ""
    """The pause. Left out: `15s`."""
    tries: int = 3
    """Attempts; 3 if left out."""


class Coded(msgspec.Struct):
    reason: str
    """{codes cluster.errors.ApiFault}."""
    fault: str
    """{codes speaker.ring.memberfaults.FaultKind}."""


START = f"<!-- make generate writes: codes {__name__}.Ending -->\n"
END = "<!-- end -->\n"


@pytest.fixture
def with_source(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], None]]:
    """Let the generators see one text as the only source of the processes."""

    def forget() -> None:
        logs._refuse_other_names.cache_clear()
        events._types.cache_clear()
        source._attributes.cache_clear()

    def use(text: str) -> None:
        monkeypatch.setattr(source, "_trees", lambda: {Path("controller/main.py"): ast.parse(text)})
        forget()

    yield use
    forget()


def test_a_table_has_the_json_names_of_inherited_and_nested_fields() -> None:
    assert structs.text(f"{__name__}.Trip").splitlines()[2:] == [
        "| `name` | Its name. |",
        "| `legs[]` | Its legs. |",
        "| `legs[].from` | Where it began. |",
        "| `last` | The last one. It has the fields of `legs[]`. |",
        "| `drivers` | By car. |",
        "| `drivers.*.name` | Its name. |",
    ]


def test_a_field_that_another_table_has_is_not_opened() -> None:
    assert "." not in structs.text(f"{__name__}.Trip except legs[] last drivers").replace(". |", "")


def test_a_table_of_codes_has_the_values() -> None:
    assert codes.text(f"{__name__}.Ending").splitlines()[2:] == ["| `arrived` | All went well. |"]


def test_a_name_without_a_docstring_is_refused() -> None:
    with pytest.raises(SourceError, match="Unexplained: write a docstring below seconds"):
        structs.text(f"{__name__}.Unexplained")
    with pytest.raises(SourceError, match="Vague: write a docstring below OTHER"):
        codes.text(f"{__name__}.Vague")


def test_a_docstring_can_list_the_codes_of_an_enum() -> None:
    page = tables.filled(f"<!-- make generate writes: structs {__name__}.Coded -->\n{END}", "page.md")
    assert "| `reason` | `noAnswer`, `certificate`, `unauthorized` or `forbidden`. |" in page
    assert "| `fault` | `link`, `interfaceUnusable`, " in page


@pytest.mark.parametrize(
    ("page", "line"),
    [
        (f"{START}<!-- ned -->\nProse.\n{START}{END}", 1),
        (f"{START}<-- end -->\nProse.\n{START}{END}", 1),
        (f"{START}{END}{START}Prose.\n", 3),
        (f"<!-- make generat writes: alerts -->\n{END}", 2),
    ],
)
def test_a_marker_without_its_partner_is_refused(page: str, line: int) -> None:
    with pytest.raises(SourceError, match=rf"^page\.md:{line}: this marker or its partner is mistyped"):
        tables.filled(page, "page.md")


@pytest.mark.parametrize(
    "wanted",
    [
        "alerts",
        "events OnPeer",
        "findings BGP",
        "logs RingLog",
        "metrics relay",
        "readiness reporter",
        "remedies Owner",
        "resources BfdSpec",
    ],
)
def test_a_table_that_no_page_asks_for_is_refused(wanted: str) -> None:
    marker = f"<!-- make generate writes: {wanted} -->"
    pages = [*(path.read_text() for path in ROOT.glob("docs/reference/*.md")), *findings.entries().values()]
    with pytest.raises(SourceError, match=f"no page has {marker}"):
        tables.refuse_omissions(page.replace(marker, "") for page in pages)


@pytest.mark.parametrize(
    ("code", "generate", "argument", "error"),
    [
        ('log.info("news")', logs.text, "RingLog", "main.py:1: define 'news' in a lognames.py"),
        ("log.info(NewLog.NEWS)", logs.text, "RingLog", "define NewLog.NEWS in"),
        ('log.error("failed", op=self.step)', logs.text, "RingLog", "define self.step in"),
        ("log.info(line.event)", logs.text, "RingLog", "no process uses RingLog."),
        ('post(OnPeer.SESSION_DOWN, "Normal", "news")', events.text, "OnPeer", "define 'news' in"),
        ("post(OnPeer.SESSION_DOWN)", events.text, "OnPeer", 'follows "Normal" or "Warning" in no call'),
        ('def ready(): return "busy"', readiness.text, "controller", "define this message in Unready"),
    ],
)
def test_a_name_that_is_undefined_or_unused_is_refused(
    with_source: Callable[[str], None], code: str, generate: Callable[[str], str], argument: str, error: str
) -> None:
    with_source(code)
    with pytest.raises(SourceError, match=error):
        generate(argument)


def test_an_alert_without_a_finding_is_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    rules = tmp_path / "alerts.yaml"
    rules.write_text("groups: [{rules: [{alert: Late, labels: {severity: info}}]}]")
    monkeypatch.setattr(alerts, "_RULES", rules)
    with pytest.raises(SourceError, match="the alert Late lacks 'finding'"):
        alerts.text()


def test_a_finding_without_a_docstring_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(findings, "CATALOG", {"Unheard": None})
    with pytest.raises(SourceError, match="write a docstring below Unheard"):
        findings.text("BGP")


def test_a_metric_without_a_help_text_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    exported = {"controller": {"vipring_bare": GaugeMetricFamily("vipring_bare", "")}}
    monkeypatch.setattr(metrics, "exported_metrics", lambda: exported)
    with pytest.raises(SourceError, match="vipring_bare needs a help text"):
        metrics.text("controller")


def test_a_resources_field_without_a_description_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(specs, "PoolSpec", Unexplained)
    with pytest.raises(SourceError, match="Unexplained: describe seconds"):
        resources.text("PoolSpec")


def test_a_default_stands_only_in_its_column(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(specs, "PoolSpec", Timers)
    assert resources.text("PoolSpec").splitlines()[2:] == [
        "| `pause` | `15s` |  | The pause. |",
        "| `tries` | `3` |  | Attempts. |",
    ]
