"""The table of alerts in docs/reference/metrics.md, from their labels and summaries."""

import re
from pathlib import Path
from typing import Any, Final

import yaml

from tools.generate.chart import SourceError
from tools.generate.tables import table

TABLES: Final = ("",)
_RULES: Final = Path(__file__).parents[3] / "manifests/monitoring/alerts.yaml"
_LABEL: Final = re.compile(r"\{\{ \$labels\.(\w+) \}\}")


def text() -> str:
    """Return the table. A label in a summary becomes its name in capitals."""
    groups = yaml.safe_load(_RULES.read_bytes())["groups"]
    rows = (_row(rule) for group in groups for rule in group["rules"] if "alert" in rule)
    return table(("Alert", "Severity", "Summary"), rows)


def _row(rule: dict[str, Any]) -> tuple[str, str, str]:
    try:
        link = f"[`{rule['alert']}`](trouble.md#{rule['labels']['finding'].lower()})"
        summary = _LABEL.sub(lambda label: label[1].upper(), rule["annotations"]["summary"])
        return link, rule["labels"]["severity"], summary
    except KeyError as error:
        raise SourceError(f"the alert {rule['alert']} lacks {error}") from error
