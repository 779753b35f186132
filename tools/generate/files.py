"""The table of generated files. tests/unit/test_generate.py fails while one of them is stale."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from cluster.config.resources import crds
from tools.generate import chart, cli_page, tables
from tools.generate.tables import findings

ROOT: Final = Path(__file__).parents[2]


def generated(root: Path) -> dict[str, str]:
    """Return the text that each generated file should have, by its path below `root`. Raises SourceError."""

    def read(name: str) -> str:
        return (root / name).read_text(encoding="utf-8")

    values = read(chart.VALUES)
    definitions = crds.text()
    pages = {
        name: read(name)
        for name in (f"docs/reference/{path.name}" for path in root.glob("docs/reference/*.md"))
    }
    marked = {name: tables.filled(page, name) for name, page in pages.items() if tables.MARKER.search(page)}
    tables.refuse_omissions([*marked.values(), *findings.entries().values()])
    return {
        "docs/reference/cli.md": cli_page.text(),
        **marked,
        "manifests/crds.yaml": definitions,
        "manifests/chart/values.schema.json": chart.schema(values),
        # Helm lets templates read only files inside the chart, and not values.yaml.
        "manifests/chart/files/alerts.yaml": read("manifests/monitoring/alerts.yaml"),
        "manifests/chart/files/crds.yaml": definitions,
        "manifests/chart/files/dashboard.json": read("manifests/monitoring/dashboard.json"),
        "manifests/chart/files/defaults.yaml": chart.defaults(values),
        "manifests/chart/files/policies.yaml": chart.policies(read("manifests/reporter.yaml")),
    }


def stale(root: Path) -> dict[str, str]:
    """Return the entries of `generated` whose file is missing or has another text."""
    return {
        name: text
        for name, text in generated(root).items()
        if not (root / name).exists() or (root / name).read_text(encoding="utf-8") != text
    }


def write_stale(root: Path) -> Iterator[str]:
    """Write each stale file, and yield its name."""
    for name, text in stale(root).items():
        (root / name).write_text(text, encoding="utf-8", newline="\n")
        yield name
