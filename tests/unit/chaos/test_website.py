"""What the website's cases make of requests and of watch events, and which labs they need."""

from collections import Counter
from itertools import permutations

import pytest

from chaos.website import metrics
from chaos.website.cases import CASES, labs_for
from chaos.website.changes import MARK, Changes, first_times
from chaos.website.clients import REUSING, TO_CLUSTER_IP, Outage, Request, clean_s, outage
from chaos.website.crowd import OPT_IN
from chaos.website.deaths import request_times
from chaos.website.idle import Path, Target, tally
from chaos.website.metrics import Series
from chaos.website.objects import FRONT, SITES
from chaos.website.results import Count, Time
from chaos.website.site import ready_after
from reporter import marks


def requests(client, until, failing=()):
    return [Request(client, at / 10, "", "502" * (at in failing)) for at in range(until * 10 + 1)]


def test_an_outage_lasts_until_the_last_failure_of_that_client():
    seen = requests("a", 20, failing={10, 99, 101, 115}) + requests("b", 20, failing={190})
    assert outage(seen, "a", fault=10.0) == Outage(1.5, 17, {"502": 3}, {}, 0)
    assert outage(requests("a", 20), "a", fault=10.05) == Outage(0.0, 0, {}, {}, 0)


def test_a_patient_client_counts_only_final_errors_and_a_request_that_still_waits():
    slow = [Request("a", 11, "pod", "timeout", 5.5), Request("a", 12, "", "timeout", 6, "502")]
    assert outage([*requests("a", 20), *slow], "a", fault=10) == Outage(2, 23, {"timeout": 2}, {"502": 1}, 6)
    hanging = [*requests("a", 20), Request("a", 10.5, "", "timeout", None)]
    found = outage(hanging, "a", fault=10)
    assert (found.patient_errors, found.longest_wait_s) == ({"no answer yet": 1}, 9.5)
    assert clean_s(hanging, ["a"], since=10) == 0


def test_only_a_network_error_of_a_request_from_before_the_fault_is_cut_short():
    ends = ((9.99, "network error"), (9.98, "502"), (10.01, "network error"))
    seen = [Request("a", started, "", "timeout", 5, outcome) for started, outcome in ends]
    seen.append(Request("a", 9.5, "", "network error", 0.01, "network error"))
    assert outage(seen, "a", fault=10).cut_short == 1


def test_time_is_clean_only_as_far_as_every_client_has_reported():
    assert clean_s(requests("a", 20, failing={120}) + requests("b", 20), ["a", "b"], since=10) == 7
    assert clean_s(requests("a", 20) + requests("b", 13), ["a", "b"], since=10) == 2
    assert clean_s(requests("a", 20), ["a", "silent"], since=10) < 0


def pod(name, node, ready="True", reason="", restarts=0, namespace="default", **meta):
    status = {
        "conditions": [{"type": "Ready", "status": ready, "reason": reason}],
        "containerStatuses": [{"restartCount": restarts}],
    }
    return {
        "metadata": {"name": name, "namespace": namespace, **meta},
        "spec": {"nodeName": node},
        "status": status,
    }


def piece(name, node, **conditions):
    endpoint = {"targetRef": {"name": name}, "nodeName": node, "conditions": conditions}
    return {"metadata": {"name": "app", "namespace": "default"}, "endpoints": [endpoint]}


@pytest.fixture
def changes():
    found = Changes()
    for name, node in (("a", "n1"), ("b", "n2")):
        found.see_pod(pod(name, node, restarts=1), 0)
        found.see_slice(piece(name, node, ready=True), 0)
    return found


def test_the_lab_knows_the_reporters_words():
    assert (MARK, OPT_IN) == (marks.DEAD, {marks.LABEL: "true"})


def test_a_mark_counts_although_it_was_removed(changes):
    for at in (1, 3):
        changes.see_pod(pod("a", "n1", "False", MARK, restarts=1), at)
        changes.see_pod(pod("a", "n1", restarts=1), at + 1)
    assert first_times(changes.marks(), "n1") == [1]
    assert (changes.wronged(), changes.wronged(dead="n1"), changes.restarted()) == ({"a"}, set(), set())
    assert changes.ready_since() == 4


def test_an_endpoint_that_is_withdrawn_without_a_mark_counts_too(changes):
    changes.see_slice(piece("b", "n2", ready=False), 1)
    assert changes.wronged(dead="n1") == {"b"}
    assert changes.ready_since() is None


def test_a_rollout_wrongs_no_pod(changes):
    changes.see_pod(pod("a", "n1", restarts=1, deletionTimestamp="now"), 1)
    changes.see_slice(piece("a", "n1", ready=False, terminating=True), 1)
    for at, ready in ((2, False), (3, True)):
        changes.see_pod(pod("new", "n1", str(ready)), at)
        changes.see_slice(piece("new", "n1", ready=ready), at)
    assert (changes.wronged(), changes.restarted()) == (set(), {"a"})


def test_a_new_pod_is_watched_once_it_is_ready(changes):
    for at, ready in enumerate((False, True, False)):
        changes.see_slice(piece("new", "n2", ready=ready), at)
    assert changes.wronged() == {"new"}


def test_a_restart_counts_in_any_namespace(changes):
    for restarts in (0, 1):
        changes.see_pod(pod("speaker", "n1", restarts=restarts, namespace="metallb-system"), restarts)
    assert changes.restarted() == {"speaker"}


def test_every_case_gets_its_runs_and_every_power_cut_a_lab_of_its_own():
    labs = labs_for(CASES)
    assert Counter(case.name for _, cases in labs for case in cases) == {
        name: CASES[name].runs for name in CASES
    }
    for _, (*earlier, _) in labs:
        assert all(getattr(case.act, "func", case.act).__name__ != "power_cut" for case in earlier)


def test_chosen_cases_share_a_lab():
    assert [[case.name for case in cases] for _, cases in labs_for(["cut-10", "cut-3"], 2)] == [
        ["cut-3", "cut-10"]
    ] * 2


def test_the_ordinary_cluster_plays_all_deaths_before_any_wrong_verdict():
    ((_, cases),) = labs_for(["drain", "short-throttle", "worst-death"])
    assert [case.name for case in cases] == [*["worst-death"] * 3, *["short-throttle"] * 3, "drain"]


def test_the_worst_site_counts_and_reused_ports_are_compared_with_fresh_ones():
    seconds = dict.fromkeys(SITES, 1.0) | {SITES[4]: 3.0, FRONT: 6.0, TO_CLUSTER_IP: 2.0, REUSING: 2.5}
    assert request_times({name: Outage(one, 0, {}) for name, one in seconds.items()}) == {
        Time.SITES: 3.0,
        Time.TWO_TIERS: 6.0,
        Time.FRESH_PORTS: 2.0,
        Time.REUSED_PORTS: 0.5,
    }


@pytest.mark.parametrize(
    ("broken", "count", "left_open"),
    [
        (Path("n1", "n2", Target.CLUSTER_IP), Count.RESET_PODS, 9),
        (Path("n1", "n2", Target.LOAD_BALANCER), Count.RESET_PODS, 9),
        (Path("n2", "n1", Target.LOAD_BALANCER), Count.RESET_PODS, 9),
        (Path("n3", "n1", Target.LOAD_BALANCER), Count.RESET_OTHERS, 10),
        (Path("n3", "n2", Target.POD), Count.RESET_PODS, 9),
        (Path("n1", "n2", Target.API), Count.RESET_API, 9),
        (Path("n1", "n2", Target.SPARED), Count.RESET_OTHERS, 10),
        (Path("n2", "n1", Target.API), Count.RESET_OTHERS, 10),
        (Path("n1", "n3", Target.POD), Count.RESET_OTHERS, 10),
    ],
)
def test_only_connections_to_the_nodes_marked_pods_and_api_server_may_break(broken, count, left_open):
    paths = [Path(*pair, target) for pair in permutations(("n1", "n2", "n3"), 2) for target in Target]
    found = {name: number for name, number in tally(paths, [broken], [broken], "n2").items() if number}
    assert found == {Count.IDLE: 30, count: 1, Count.LEFT_OPEN: left_open}


def test_a_connection_that_breaks_only_at_its_next_request_was_left_open():
    paths = [Path("n1", "n2", Target.CLUSTER_IP)]
    found = tally(paths, paths, [], "n2")
    assert (found[Count.RESET_PODS], found[Count.LEFT_OPEN]) == (1, 1)


def test_resets_are_counted_across_restarts_of_a_speaker():
    before = {Series("n1", "a", "apiServer"): 5, Series("n2", "b", "markedPod"): 5}
    after = {
        Series("n1", "a", "apiServer"): 6,
        Series("n2", "b", "markedPod"): 2,
        Series("n3", "new", "loadBalancer"): 4,
    }
    assert metrics.increase(before, after) == 7
    assert metrics.increase(before, after, node="n2") == 2
    assert metrics.increase(before, after, targets=metrics.BEYOND_LOAD_BALANCERS) == 3


def test_a_pod_that_was_ready_before_the_boot_is_not_ready_after_it():
    def started(second, ready=True):
        state = {"running": {"startedAt": f"1970-01-01T00:00:{second}Z"}}
        return {"status": {"containerStatuses": [{"ready": ready, "state": state}]}}

    pods = (started(19), started(20), started(21, ready=False), {"status": {}})
    assert [ready_after(one, 20) for one in pods] == [False, True, False, False]
