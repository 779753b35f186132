"""What is offered, read from the files in manifests/: alerts and the chart's values."""

import json
from collections.abc import Iterator

import yaml

from tests.released.source import ROOT

_CHART = ROOT / "manifests/chart"


def alerts() -> list[str]:
    """The alerts' names and labels, on which Alertmanager routes and silences."""
    document = yaml.safe_load((ROOT / "manifests/monitoring/alerts.yaml").read_text(encoding="utf-8"))
    found = set()
    for rule in (rule for group in document["groups"] for rule in group["rules"] if "alert" in rule):
        found.add(rule["alert"])
        found |= {f"{rule['alert']}, label {name}={value}" for name, value in rule["labels"].items()}
    return sorted(found)


def chart_values() -> list[str]:
    """The keys of values.yaml, and the choices that the schema allows: `speaker.logLevel = "warn"`."""
    values = yaml.safe_load((_CHART / "values.yaml").read_text(encoding="utf-8"))
    schema = json.loads((_CHART / "values.schema.json").read_text(encoding="utf-8"))
    return sorted({*_keys(values, ""), *_choices(schema, "", schema["definitions"])})


def _keys(value: object, at: str) -> Iterator[str]:
    if isinstance(value, list):
        for inner in value:
            yield from _keys(inner, f"{at}[]")
    elif isinstance(value, dict):
        for key, inner in value.items():
            path = f"{at}.{key}".lstrip(".")
            yield path
            yield from _keys(inner, path)


def _choices(schema: dict, at: str, definitions: dict) -> Iterator[str]:
    if "$ref" in schema:
        schema = definitions[schema["$ref"].rpartition("/")[2]]
    yield from (f"{at} = {json.dumps(choice)}" for choice in schema.get("enum", ()))
    for key, inner in schema.get("properties", {}).items():
        yield from _choices(inner, f"{at}.{key}".lstrip("."), definitions)
