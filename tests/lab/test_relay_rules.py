"""The relay's process and its rules on the real kernel, for IPv4 and IPv6. The cases are in support/relay."""

import pytest

from tests.lab.support import echo_cases, route_cases
from tests.lab.support.relay import (
    bucket_cases,
    client_cases,
    firewall_cases,
    relay_cases,
    relay_host_cases,
    relay_process_cases,
    reset_cases,
    search_cases,
    second_network_cases,
    shortage_cases,
    spread_cases,
    tee_cases,
)
from tests.lab.support.relay.case_runs import run_case

# Recent kernels refuse rules that change packets in a user namespace.
pytestmark = pytest.mark.root

SLOW = {
    "flush_and_restore": 11,
    "a_syn_is_dropped_without_a_next_hop": 2,
    "conntrack": 2,
    "a_search_ends_where_it_began_in_a_group_of_any_size": 10,
    "a_closed_entry_catches_nothing_while_it_counts_down": 5,
    "a_stale_entry_catches_nothing_soon_after_the_old_socket_has_renewed_it": 3,
    "a_late_duplicate_costs_an_idle_connection_no_further_detour": 3,
    "many_next_hops": 2,
    "neighbours_stay_verified_without_descriptors": 1,
    "a_lasting_shortage_forks_seldom_and_keeps_timers_and_elements_current": 2,
    "a_shortage_at_the_start_leaves_the_previous_rules": 1,
    "rules_that_are_gone_are_not_reported_as_working": 1,
    "kube_proxy_is_not_missed_for_lack_of_descriptors": 1,
    "later_only_a_repeated_syn_is_refused_so_a_new_pod_gets_its_connections": 5,
    "the_probes_of_speakers_and_reporters_are_not_refused": 3,
    "a_full_list_costs_another_namespace_nothing": 4,
    "probes_end_when_the_node_returns": 4,
    "vanished_clients_leave_a_full_list_and_living_ones_stay": 9,
    "a_stray_segment_visits_each_node_once": 4,
    "more_nodes_than_a_buckets_group": 10,
    "a_thousand_neighbours": 4,
    "mixed_planned_changes_break_nothing": 10,
}
"""Seconds. These wait for the process's checks or for a retransmission, or are large."""


def marked(cases):
    return [
        pytest.param(name, marks=pytest.mark.slow(seconds=SLOW[name])) if name in SLOW else name
        for name in cases
    ]


@pytest.mark.parametrize("name", marked(relay_cases.CASES))
def test_case(name: str) -> None:
    run_case(relay_cases, name)


@pytest.mark.parametrize("name", marked(search_cases.CASES))
def test_search(name: str) -> None:
    run_case(search_cases, name)


@pytest.mark.parametrize("name", marked(reset_cases.CASES | reset_cases.ON_THE_HOST))
def test_resets(name: str) -> None:
    run_case(reset_cases, name)


@pytest.mark.parametrize("name", marked(client_cases.CASES))
def test_client_lists(name: str) -> None:
    run_case(client_cases, name)


@pytest.mark.parametrize("name", marked(second_network_cases.CASES))
def test_second_network(name: str) -> None:
    run_case(second_network_cases, name)


@pytest.mark.parametrize("name", echo_cases.CASES)
def test_echoes(name: str) -> None:
    run_case(echo_cases, name)


@pytest.mark.parametrize("name", marked(relay_process_cases.CASES))
def test_process(name: str) -> None:
    run_case(relay_process_cases, name)


@pytest.mark.parametrize("name", marked(shortage_cases.CASES))
def test_shortage(name: str) -> None:
    run_case(shortage_cases, name)


@pytest.mark.parametrize("name", marked(spread_cases.CASES))
def test_spreading(name: str) -> None:
    run_case(spread_cases, name)


@pytest.mark.parametrize("name", bucket_cases.CASES)
def test_packed_maps(name: str) -> None:
    run_case(bucket_cases, name)


@pytest.mark.parametrize("name", marked(relay_host_cases.CASES))
def test_host(name: str) -> None:
    run_case(relay_host_cases, name)


@pytest.mark.parametrize("name", marked(tee_cases.CASES))
def test_tee(name: str) -> None:
    run_case(tee_cases, name)


def test_no_download_stalls_behind_a_firewall() -> None:
    run_case(firewall_cases, "no_download_stalls_after_a_loss_in_its_handshake")


@pytest.mark.slow(seconds=5)
@pytest.mark.parametrize("name", [each.__name__ for each in firewall_cases.REPEATED])
def test_behind_a_firewall(name: str) -> None:
    run_case(firewall_cases, name)


@pytest.mark.slow(seconds=10)
@pytest.mark.parametrize("name", route_cases.CASES)
def test_routes_and_filters(name: str) -> None:
    run_case(route_cases, name)
