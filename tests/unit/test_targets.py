"""What the make targets of the tests select, `make test-all`, and `.ci/run`.

Cheap stand-ins take the place of the tests.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bench.__main__ import CHECKS

pytestmark = pytest.mark.system

ROOT = Path(__file__).parents[2]
STAGES = ("check", "heavy", "system", "alone")


def run(*command, cwd=ROOT, **variables):
    """Without the variables of the make that runs these tests."""
    environment = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=False)


def planned(*arguments):
    """The commands that make would run, by default on a machine that allows every lab."""
    done = run("make", "--dry-run", "--always-make", "LAB=root", *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def selections(*arguments):
    return re.findall(r"--slow=(\w+) --stage=(\w+) [^;]*--suite=(\w+)", planned(*arguments))


def test_make_test_runs_the_main_suite_and_installs_nothing_else():
    assert selections("test") == [("none", stage, "main") for stage in STAGES if stage != "heavy"]
    commands = planned("test")
    assert set(re.findall(r"setup-tools.sh(.*)", commands)) == {" main", " venv"}
    assert "kubernetes.programs" not in commands


@pytest.mark.parametrize(
    ("arguments", "slow", "stages", "suite"),
    [
        (["test-extended"], "none", STAGES, "extended"),
        (["test", "STAGES=heavy system"], "none", ("heavy", "system"), "all"),
        (["test", "SLOW=sample"], "sample", STAGES, "all"),
        (["test", "ARGS=tests/chart -x"], "all", STAGES, "all"),
        (["test", "ARGS=-k helm"], "none", STAGES, "all"),
    ],
)
def test_a_selection_reaches_the_extended_tests_and_installs_their_tools(arguments, slow, stages, suite):
    assert selections(*arguments) == [(slow, stage, suite) for stage in stages]
    assert "kubernetes.programs tools" in planned(*arguments)


def test_every_part_of_test_all_exists_and_no_bench_records():
    parts = shlex.split(planned("test-all").partition("tools.run_parts")[2])
    commands = "".join(planned(*part.split()) for part in parts)
    benches = re.findall(r"-m bench\.(\w+) *(.*)", commands)
    assert benches == [(name, "--trial") for name in ("services", "spread", "nodes", "website")]
    checks = set(re.findall(r"-m bench (.*)", commands))
    assert checks <= set(CHECKS)
    played_by_tests = {"relay_planning", "resets", "spread_maps", "spread_sync"}
    assert set(CHECKS) - checks - {name for name, _ in benches} == played_by_tests


@pytest.mark.parametrize(
    ("parts", "status", "results"),
    [
        (["good", "bad", "good WORD=again"], 1, ["passed", "FAILED", "passed"]),
        (["good"], 0, ["passed"]),
        (["bad", "interrupt", "good"], 130, ["FAILED", "stopped", "not run"]),
    ],
)
def test_the_parts_go_on_after_a_failure_and_end_with_a_table(tmp_path, parts, status, results):
    # The fourth field of a process's stat is its parent.
    interrupt = "kill -INT $$(cut -d' ' -f4 /proc/$$PPID/stat)"
    (tmp_path / "Makefile").write_text(
        f"good:\n\t@echo ran $(WORD)\nbad:\n\t@false\ninterrupt:\n\t@{interrupt}\n"
    )
    done = run(
        "env", "--default-signal=INT", sys.executable, ROOT / "tools/run_parts.py", *parts, cwd=tmp_path
    )
    assert done.returncode == status
    table = done.stdout.splitlines()[-len(parts) :]
    assert [(row[:8].strip(), row.partition("  make ")[2]) for row in table] == list(
        zip(results, parts, strict=True)
    )
    assert ("ran again" in done.stdout) == ("good WORD=again" in parts)


@pytest.fixture
def ci(tmp_path):
    """Run a copy of .ci/run with a make that notes its arguments, and fails if they begin with $FAIL.

    renice is refused.
    """
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "bin").mkdir()
    (tmp_path / "tmp").mkdir()
    assert run("git", "init", "--quiet", cwd=tmp_path).returncode == 0
    (tmp_path / "bin/make").write_text(
        f'#!/bin/sh\necho "$*" >> {tmp_path}/calls; echo "$VIPRING_REQUIRE_LAB" >> {tmp_path}/required\n'
        f'[ "$*" != test ] || {{ ls .ci/run; git rev-parse --git-dir; }} > {tmp_path}/seen 2>&1\n'
        'case "$*" in "$FAIL"*) exit 2 ;; test-kube*) echo built > vipring-image.tar ;;'
        ' "$REBUILD"*) echo again > vipring-image.tar ;; esac\n'
    )
    (tmp_path / "bin/make").chmod(0o755)
    (tmp_path / "bin/renice").symlink_to(shutil.which("false"))

    def ci(*jobs, fail="nothing", rebuild="nothing", sample="1", budget=""):
        (tmp_path / "calls").write_text("")
        variables = {
            "VIPRING_SAMPLE": sample,
            "FAIL": fail,
            "CI_BUDGET_S": budget,
            "REBUILD": rebuild,
            "TMPDIR": str(tmp_path / "tmp"),
        }
        done = run(tmp_path / ".ci/run", *jobs, PATH=f"{tmp_path}/bin:{os.environ['PATH']}", **variables)
        return done, (tmp_path / "calls").read_text().splitlines()

    return ci


def test_ci_runs_each_stage_once_and_its_jobs_are_all_of_it(ci, tmp_path):
    done, calls = ci()
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "tested.sha256").exists()
    assert sorted(calls[:2]) == ["test", "venv"]
    for target, stages in {
        "test-extended": STAGES,
        "test-interop": STAGES[2:],
        "test-kube": STAGES[2:],
    }.items():
        named = (re.fullmatch(f"{target} STAGES=(.*) SLOW=(?:sample|none) .*", call) for call in calls)
        assert sorted(stage for found in named if found for stage in found[1].split()) == sorted(stages)
    apart = [call for job in ci("--list")[0].stdout.split() for call in ci(job)[1]]
    preparations = ["venv", "node-tools", "released-image kube-programs node-programs"]
    assert sorted(calls) == sorted(apart + preparations)


@pytest.mark.parametrize("fail", ["nothing", "test"])
def test_the_job_test_runs_in_a_copy_where_git_finds_no_repository(ci, tmp_path, fail):
    done, calls = ci("test", fail=fail)
    assert (done.returncode == 0, calls) == (fail == "nothing", ["test"])
    assert (tmp_path / "seen").read_text().startswith(".ci/run\nfatal: not a git repository")
    assert list((tmp_path / "tmp").iterdir()) == []


def test_ci_requires_a_lab_and_no_kernel_of_debian_11(ci, tmp_path):
    _, calls = ci()
    assert set((tmp_path / "required").read_text().splitlines()) == {"1"}
    assert [call for call in calls if "test-kernels" in call] == ["test-kernels ARGS=-k 6.1-loading"]


@pytest.mark.parametrize(("sample", "target"), [(3, "test-extended"), (4, "test-interop"), (5, "test-kube")])
def test_the_suites_take_turns_with_the_sample_and_all_their_stages_share_it(ci, sample, target):
    _, calls = ci(sample=str(sample))
    sampled = [call for call in calls if "SLOW=sample" in call]
    assert sampled
    assert sampled == [call for call in calls if target in call]


@pytest.mark.parametrize(
    "target", ["check", "test-claims", "docs", "test-newest", "test-interop", "test-nodes"]
)
def test_ci_fails_with_any_stage_and_then_vouches_for_no_image(ci, tmp_path, target):
    (tmp_path / "tested.sha256").write_text("of an earlier run")
    done, _ = ci(fail=target)
    assert done.returncode != 0
    assert re.search(f"^ci: make {target}.* FAILED", done.stdout, re.MULTILINE)
    assert not (tmp_path / "tested.sha256").exists()


def test_ci_fails_if_a_later_stage_has_changed_the_image(ci, tmp_path):
    done, _ = ci("images", rebuild="image")
    assert done.returncode != 0
    assert not (tmp_path / "tested.sha256").exists()


def test_the_jobs_of_the_weekly_run_are_the_parts_of_test_all():
    parts = shlex.split(planned("test-all").partition("tools.run_parts")[2])
    assert run(".ci/run", "--list", CI_LONG="1").stdout.splitlines() == parts


@pytest.mark.parametrize(("job", "status"), [("good WORD=again", 0), ("bad", 2), ("test", 2)])
def test_a_weekly_job_runs_its_part_alone_and_fails_with_it(tmp_path, job, status):
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "tools").symlink_to(ROOT / "tools")
    stand_ins = "good:\n\t@echo ran $(WORD) $(VIPRING_REQUIRE_LAB)\nbad:\n\t@false\n"
    (tmp_path / "Makefile").write_text(f'PARTS = bad "good WORD=again"\n{stand_ins}include {ROOT}/Makefile\n')
    done = run(".ci/run", job, cwd=tmp_path, CI_LONG="1", VIPRING_SAMPLE="1", PYTHON=sys.executable)
    assert done.returncode == status, done.stderr
    assert ("ran again 1" in done.stdout) == (status == 0)
    assert ("FAILED" in done.stdout) == (job == "bad")


def test_ci_names_its_jobs_when_it_gets_another(ci):
    done, calls = ci("test", "kube")
    assert (done.returncode, calls) == (2, [])
    assert done.stderr == "ci: no job is called 'kube'; allowed are: test extended alone images\n"


@pytest.mark.parametrize(("budget", "shown", "warns"), [("", 360, False), ("-1", -1, True)])
def test_a_job_prints_its_budget_and_only_warns_beyond_it(ci, budget, shown, warns):
    done, _ = ci("test", budget=budget)
    assert done.returncode == 0
    assert f"of its budget of {shown} s" in done.stdout
    assert ("WARNING: job test exceeds its budget" in done.stdout) is warns
