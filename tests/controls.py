"""The promises of the README and of `vipring ui`, each with the test that checks it and a negative control.

A control breaks one mechanism in a copy of the checkout, runs that very test there, and asserts how it fails.
The `test_controls.py` of unit, lab, kube and kernels run them. With `-s` they print the failures.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

ROOT = Path(__file__).parents[1]


class Control(NamedTuple):
    promise: str
    check: str
    """A test's id, below tests/."""
    patch: tuple[str, str, str]
    """A file, a text that it has once, and what replaces that."""
    failure: tuple[str, ...]
    """Regular expressions that the test's failure must match."""
    slow_s: int = 0
    """For a check that needs a lab: how long the control takes."""


CONTROLS = {
    "allocation": Control(
        "Services get addresses.",
        "property/test_reconcile.py::test_random_walks_keep_addresses_apart_and_come_to_rest",
        ("controller/allocator/space.py", "if address not in used and not barred:", "if not barred:"),
        (r"\S+ waits although \[.*\] are free",),
    ),
    "layer2": Control(
        "Speakers announce addresses by ARP and NDP.",
        "simulation/announcer/test_claims.py::test_promises_hold_whatever_happens[default]",
        (
            "announcer/layer2/responder.py",
            "answer(frame, view.mac, self._table)",
            "answer(frame, view.mac, ())",
        ),
        (r"nobody answered for \S+ for [\d.]+ s where [\d.]+ s are promised",),
    ),
    "bgp": Control(
        "Speakers announce addresses by BGP.",
        "lab/test_bgp_services.py::test_next_hops_are_the_nodes_with_ready_pods",
        ("speaker/bgp/routes.py", "if not meant or not peer.gets(prefix.version):", "if True:"),
        (r"[\d.]+ is announced by \('n\d',\).*",),
        slow_s=40,
    ),
    "bfd": Control(
        "BFD finds a dead peer within a second.",
        "unit/announcer/bfd/test_session.py::test_a_peer_that_is_gone_is_missed_within_the_detection_time",
        (
            "announcer/bfd/session.py",
            "return self._remote.multiplier *",
            "return 2 * self._remote.multiplier *",
        ),
        (r"assert \(<Path.UP.* == \(<Path.DOWN",),
    ),
    "metallb": Control(
        "vipring keeps MetalLB's configuration.",
        "unit/cluster/config/test_resources.py::test_every_field_of_pools_and_advertisements",
        ("cluster/config/resources/pools.py", "=spec.avoid_buggy_ips", "=False"),
        (r"assert \(False, False, 5\) == \(False, True, 5\)",),
    ),
    "back": Control(
        "The way back restores MetalLB.",
        "unit/vipring/migrate/test_planner.py::test_there_and_back_each_program_has_its_rights_while_it_runs",
        ("vipring/migrate/planner.py", "    draft.replace_controller(metallb.controller)\n", ""),
        (r"assert \{.*",),
    ),
    "memory": Control(
        "An idle speaker needs no more memory than was measured.",
        "lab/test_speakers.py::test_real_speakers[inside_a_service_is_announced_by_one_through_an_api_outage]",
        ("speaker/main.py", "\nclass Speaker:", '\nBALLAST = b"x" * 5_000_000\n\n\nclass Speaker:'),
        (r"assert 6\d\.\d+ < 62\.0",),
        slow_s=15,
    ),
    "relay": Control(
        "A pause and a node's return break no connection, and a dead node's Pods get no requests.",
        "kube/test_relay.py::test_the_main_cases",
        ("vipring/daemon/flags.py", 'RELAY_MODES, "auto")', 'RELAY_MODES, "off")'),
        (
            *(
                rf"{case}: connections to cluster: [1-9]\d+ of 100 failed"
                for case in ("pause", "node-returns")
            ),
            r"owner-dies: connections to cluster: .* and [1-9]\d* hung",
            r"owner-dies: requests to cluster: .* the last after [1-9]\d\.\d+ s",
        ),
        slow_s=150,
    ),
    "failover": Control(
        "Services answer again half a second after a node dies.",
        "kube/test_relay.py::test_the_main_cases",
        ("gossip/fastlane/accusation.py", "max(base, 2 * earlier)", "15"),
        (r"owner-dies: the last request failed after [12]\.\d+ s at the median of \d",),
        slow_s=170,
    ),
    "pause": Control(
        "A node that pauses for a few seconds breaks no connection.",
        "kube/test_relay.py::test_the_main_cases",
        (
            "speaker/relay/planning/planner.py",
            "InGrace(planned.packed, bool(awaited))",
            "InGrace(planned.packed, False)",
        ),
        tuple(
            rf"pause: connections to {policy}: [1-9]\d* of 100 failed.* ECONNRESET \(busy\)"
            for policy in ("cluster", "local")
        ),
        slow_s=90,
    ),
    "stalled": Control(
        "Detecting a recently stalled node's death takes up to 2 s.",
        "simulation/gossip/test_fast_lane.py::test_a_recently_stalled_member_is_found_dead_after_two_seconds",
        (
            "gossip/fastlane/accusation.py",
            "min(MISSES_MAX, max(base, 2 * earlier))",
            "max(base, 3 * earlier)",
        ),
        (r"assert [23]\.\d+ <= 2\.\d",),
    ),
    "reporter": Control(
        "With the reporter, a website loses requests for about a second.",
        "simulation/reporter/test_cases.py::test_a_power_cut_is_reported_within_a_second_although_a_replica_and_the_control_plane_die_too[3]",
        ("reporter/detector.py", "FAST_S: Final = 0.1", "FAST_S: Final = 1.0"),
        (r"assert \[\] == \['app-n2'\]",),
    ),
    "resets": Control(
        "With the reporter, connections to a dead node are reset and do not hang.",
        "kube/test_website.py::test_a_power_cut_in_the_ordinary_cluster_leaves_nothing_hanging",
        (
            "speaker/relay/resetting/resets.py",
            "dead = results.dead",
            "dead = frozenset()",
        ),
        (
            r"BROKEN +worst-death, the nine plain sites fail: [2-4]\d",
            *(
                rf"BROKEN +worst-death, {client} hangs: 4\d"
                for client in ("a gRPC call", "a pooled connection", "a silent WebSocket")
            ),
        ),
        slow_s=180,
    ),
    "refusals": Control(
        "With the reporter, no visitor waits for a proxy's dial timeout.",
        "kube/test_website.py::test_a_power_cut_in_the_ordinary_cluster_leaves_nothing_hanging",
        (
            "speaker/relay/resetting/resets.py",
            "if target.kind is ResetKind.MARKED_POD:\n            return True",
            "if target.kind is ResetKind.MARKED_POD:\n            return False",
        ),
        (r"BROKEN +worst-death, a patient client's longest wait: [23]\d",),
        slow_s=150,
    ),
    "cordon": Control(
        "With --cordon-is-maintenance, a drain moves the addresses before the reboot.",
        "unit/speaker/test_cordon.py::test_a_cordon_moves_the_address_only_with_the_flag[Cluster]",
        ("speaker/decide/decider.py", "heed_cordon=self._heed_cordon", "heed_cordon=False"),
        (r"assert '(n\d)' in \(\{.*\} - \{'\1'\}\)",),
    ),
    "install": Control(
        "The installation ends with a Service that answers.",
        "kube/test_install.py::test_the_manual_leads_to_a_service_that_answers",
        ("manifests/vipring.yaml", "resources: [services/status]", "resources: [services/none]"),
        (r"nginx at [\d.]+.*",),
        slow_s=150,
    ),
    "kernel": Control(
        "The relay works from Linux 5.10 on.",
        "kernels/test_kernels.py::test_case[5.10-loading_cases-four_rule_sets]",
        (
            "announcer/relay/table.py",
            "nftables.run_script(text)",
            # The egress hook came with Linux 5.16.
            'nftables.run_script(text + "table netdev t { '
            'chain c { type filter hook egress device lo priority 0; }; }")',
        ),
        (r"spreading=False: Unavailable\(.*",),
        slow_s=60,
    ),
    "leak": Control(
        "A speaker does not grow.",
        "kube/test_soak.py::test_a_short_soak",
        (
            "speaker/decide/decider.py",
            "self._dirty[key] = Trigger.SERVICE_DELETED",
            'self._dirty[key] = Trigger.SERVICE_DELETED; globals().setdefault("LEAK", []).append(b"x" * 200_000)',
        ),
        (r"speaker: memory without journal, kB +\d+ +\d+ +GREW",),
        slow_s=300,
    ),
    "stale-rule": Control(
        "A deleted Service leaves no rule behind.",
        "kube/test_soak.py::test_a_short_soak",
        (
            "speaker/relay/planning/planner.py",
            "self._commands.append(ServiceAddress(planned.packed, present=False))",
            "pass",
        ),
        (r"stale_rules: n1: service_addresses still has .*", r"its schedule: \{"),
        slow_s=330,
    ),
    "demo": Control(
        "The demo counts failed requests and broken connections.",
        "lab/test_demo.py::test_demo[as this user]",
        ("chaos/demo_steps.py", "return sent, lost, last_s", "return sent, 0, last_s"),
        (r"assert 0 < 0\n.*requests_failed=0",),
        slow_s=30,
    ),
    "status": Control(
        "status says whether all is well.",
        "unit/vipring/health/test_status.py::test_the_endpoints_of_a_dead_node_are_an_error_until_kubernetes_removes_them",
        (
            "vipring/health/checks/deadendpoints.py",
            "if not snapshot.endpoints or snapshot.table is None:",
            "if True:",
        ),
        (r"'Clients are at risk: [^']*'\.startswith",),
    ),
    "doctor": Control(
        "doctor --connect finds causes.",
        "lab/test_doctor.py::test_the_first_three_lines_name_cause_and_node_and_no_command_contradicts[firewall_of_the_owner]",
        ("vipring/doctor/attempt.py", 'return Ending("timeout")', 'return Ending("connected")'),
        (r"not within 60 s; last: .*All is well[^\\]*",),
        slow_s=85,
    ),
    "ui": Control(
        "The page shows a node's death.",
        "lab/commands/test_power_off.py::test_the_page_shows_it_within_two_seconds_and_it_is_the_only_death",
        ("vipring/ui/pollers.py", "OVERVIEW_S: Final = 0.25", "OVERVIEW_S: Final = 600.0"),
        (r"Locator expected to contain text 'NodeDown'",),
        slow_s=40,
    ),
}


def controls_of(*folders):
    """The parameters for the controls whose checks are in these folders of tests/."""
    return [
        pytest.param(one, id=name, marks=[pytest.mark.slow(seconds=one.slow_s)] * bool(one.slow_s))
        for name, one in CONTROLS.items()
        if one.check.partition("/")[0] in folders
    ]


def patched(control):
    """The text of the control's file, with the mechanism broken."""
    file, old, new = control.patch
    text = (ROOT / file).read_text()
    assert text.count(old) == 1, f"{file} has changed; adapt the patch in tests/controls.py"
    return text.replace(old, new)


def _copy_checkout(copy):
    """Sources are copied with their bytecode, because the image's build follows no link. The rest is linked.

    Nothing built from them may reach the checkout.
    """
    # The controller's Pod does not run as root.
    copy.chmod(0o755)
    for entry in ROOT.iterdir():
        if (entry / "__init__.py").exists() or entry.name in ("manifests", "docs", "requirements"):
            shutil.copytree(entry, copy / entry.name, ignore=shutil.ignore_patterns("*-pytest-*.pyc"))
        elif entry.is_file() and entry.suffix != ".tar":
            shutil.copy(entry, copy)
        elif entry.name not in (".hypothesis", "build") and entry.suffix != ".tar":
            (copy / entry.name).symlink_to(entry)
    if (releases := ROOT / "build" / "released").exists():
        (copy / "build").mkdir()
        (copy / "build" / "released").symlink_to(releases)


def assert_the_check_fails(control, copy):
    """`copy` is an empty directory."""
    _copy_checkout(copy)
    (copy / control.patch[0]).write_text(patched(control))
    inherited = {
        name: value
        for name, value in os.environ.items()
        if name == "VIPRING_CONTROLPLANE" or not name.startswith(("PYTEST_", "VIPRING_"))
    }
    with subprocess.Popen(
        [sys.executable, "-m", "pytest", "-m", "", "-p", "no:cacheprovider", f"tests/{control.check}"],
        cwd=copy,
        env=inherited | {"PYTHONPATH": str(copy), "VIPRING_SCHEDULES": "1"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as run:
        try:
            said, _ = run.communicate()
        finally:
            # As after Ctrl-C, a lab then ends in order.
            run.send_signal(signal.SIGINT)
    assert run.returncode == pytest.ExitCode.TESTS_FAILED, f"unchecked: {control.promise}\n{said}"
    # The report also quotes the test's source and its output.
    errors = "\n".join(re.findall(r"^(?:E |[ |]+\| ).*", said, re.MULTILINE))
    for pattern in control.failure:
        found = re.search(pattern, errors)
        assert found, f"the check failed, but not with {pattern}\n{said}"
        print(found[0])
