"""`python -m bench` adds the load average to each result, and never loses an earlier one."""

import json

import pytest

from bench import __main__ as bench


@pytest.mark.parametrize(("writes", "code", "status", "commit"), [(True, 1, 1, "new"), (False, 0, 1, "old")])
def test_only_a_result_replaces_a_result(tmp_path, monkeypatch, writes, code, status, commit):
    def run(command):
        if writes:
            (tmp_path / command[-1]).write_text('{"commit": "new"}')
        return code, 1.5

    monkeypatch.setattr(bench, "run", run)
    (tmp_path / "arp.json").write_text('{"commit": "old", "load": 1.5}')
    assert bench.measure("arp", [], tmp_path) == status
    assert [json.loads(file.read_text()) for file in tmp_path.iterdir()] == [{"commit": commit, "load": 1.5}]
