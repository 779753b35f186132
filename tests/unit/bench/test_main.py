"""`python -m bench` adds the version and the load average to each result, and never loses an earlier one."""

import json

import pytest

from bench import __main__ as bench
from vipring import __version__

ADDED = {"version": __version__, "load": 1.5}


@pytest.mark.parametrize(("writes", "code", "status", "commit"), [(True, 1, 1, "new"), (False, 0, 1, "old")])
def test_only_a_result_replaces_a_result(tmp_path, monkeypatch, writes, code, status, commit):
    def run(command):
        if writes:
            (tmp_path / command[-1]).write_text('{"commit": "new"}')
        return code, 1.5

    monkeypatch.setattr(bench, "run", run)
    (tmp_path / "relay.json").write_text(json.dumps({"commit": "old", **ADDED}))
    assert bench.measure("relay", [], tmp_path) == status
    assert [json.loads(file.read_text()) for file in tmp_path.iterdir()] == [{"commit": commit, **ADDED}]


def test_by_default_only_the_published_parts_run(monkeypatch, capsys):
    names = []

    def measure(name, *_):
        names.append(name)
        return 0

    monkeypatch.setattr(bench, "measure", measure)
    monkeypatch.setattr(bench, "run", lambda _: (0, 0.0))
    assert bench.main([]) == 0
    assert names == list(bench.PUBLISHED)
    assert "not recorded: compare, visitors" in capsys.readouterr().out


def test_a_wrong_path_is_refused_before_the_first_part(tmp_path, monkeypatch):
    monkeypatch.setattr(bench, "run", lambda _: pytest.fail("a part has begun"))
    with pytest.raises(SystemExit):
        bench.main([f"--traefik={tmp_path / 'missing'}"])
