"""`make generate` and the files that it writes."""

import json
import shutil

import pytest

from tools.generate import chart
from tools.generate.files import ROOT, stale, write_stale

VALUES = (ROOT / chart.VALUES).read_text()


def with_speaker_value(line):
    return VALUES.replace("\nspeaker:\n", f"\nspeaker:\n  {line}\n")


def test_no_generated_file_is_stale():
    names = list(stale(ROOT))
    assert not names, "change the sources of these files, not the files, and run `make generate`"


def test_a_changed_source_and_a_missing_file_are_written(tmp_path):
    shutil.copytree(ROOT / "manifests", tmp_path / "manifests")
    shutil.copytree(ROOT / "docs/reference", tmp_path / "docs/reference")
    (tmp_path / "docs/reference/cli.md").unlink()
    (tmp_path / chart.VALUES).write_text(with_speaker_value("trial: true"))
    reporter = tmp_path / "manifests/reporter.yaml"
    reporter.write_text(reporter.read_text().replace("failurePolicy: Fail", "failurePolicy: Ignore"))
    schema, defaults, policies = (
        f"manifests/chart/{name}"
        for name in ("values.schema.json", "files/defaults.yaml", "files/policies.yaml")
    )
    assert {"docs/reference/cli.md", schema, defaults, policies} <= set(write_stale(tmp_path))
    assert not stale(tmp_path)
    speaker = json.loads((tmp_path / schema).read_text())["properties"]["speaker"]
    assert speaker["properties"]["trial"] == {"$ref": "#/definitions/boolean"}
    assert "\nspeaker:\n  trial: true\n" in (tmp_path / defaults).read_text()
    assert "failurePolicy: Ignore" in (tmp_path / policies).read_text()


@pytest.mark.parametrize("default", ["3", "[]", "null"])
def test_a_default_that_does_not_show_what_is_allowed_needs_a_rule(default):
    with pytest.raises(chart.SourceError, match=r"values\.yaml: speaker\.trial: .* needs an entry in RULES"):
        chart.schema(with_speaker_value(f"trial: {default}"))


def test_a_rule_for_no_key_is_refused(monkeypatch):
    monkeypatch.setitem(chart.RULES, "speaker.trial", {"enum": ["a"]})
    with pytest.raises(chart.SourceError, match=r"RULES: speaker\.trial: must be a key"):
        chart.schema(VALUES)


def test_a_default_that_would_change_with_the_comments_is_refused():
    with pytest.raises(chart.SourceError, match="a text of several lines"):
        chart.defaults("script: |\n  # part of the text\n  true\n")
