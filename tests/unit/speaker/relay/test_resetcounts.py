"""Every connection that a speaker ends is counted once: in the metric, and in the summary for log and journal."""

import pytest

from announcer.relay.messages import ConnectionsReset, Counters
from speaker.relay.diagnostics.logevents import resets_line
from speaker.relay.diagnostics.metrics import relay_metrics
from speaker.relay.resetting.resetcounts import ResetCounts, ResetKind, Withheld
from speaker.relaystatus import RelayStatus

ORDER = 1, bytes([198, 18, 0, 3]), 0


def tick_and_take_summaries(counts, now):
    counts.handle_timer(now)
    return counts.take_outputs()


def samples(counts, **counters):
    families = relay_metrics(RelayStatus("auto", "active"), Counters(**counters), counts.totals)
    return {(each.name, *each.labels.values()): each.value for family in families for each in family.samples}


@pytest.mark.parametrize("target", ResetKind)
@pytest.mark.parametrize("reset", [0, 4])
def test_a_connection_counts_although_its_client_never_answered(target, reset):
    counts = ResetCounts()
    counts.expect(ORDER, "n3", target, 0.0)
    counts.receive(ConnectionsReset(*ORDER, 0, unanswered=25), 1.0)
    counts.receive(ConnectionsReset(*ORDER, reset), 2.0)
    (summary,) = tick_and_take_summaries(counts, 20.0)
    assert summary.first_at == 1.0
    expected = {"member": "n3", **dict.fromkeys(ResetKind, 0), target: 25 + reset, "unanswered": 25}
    assert resets_line(summary).fields == expected
    assert samples(counts)["vipring_relay_reset_connections_total", target] == 25 + reset


def test_one_summary_spans_a_long_grace_period():
    counts = ResetCounts(grace_s=30.0)
    counts.begin("n3", 0.0)
    counts.expect(ORDER, "n3", ResetKind.API_SERVER, 0.0)
    counts.receive(ConnectionsReset(*ORDER, 2), 0.5)
    assert tick_and_take_summaries(counts, 30.0) == []
    counts.withhold("n3", Withheld.NO_MAJORITY)
    (summary,) = tick_and_take_summaries(counts, counts.next_deadline())
    assert (summary.counts[ResetKind.API_SERVER], summary.withheld) == (2, {Withheld.NO_MAJORITY})


def test_held_packets_have_their_own_metric():
    found = samples(ResetCounts(), unknown=2, held=3)
    assert (found["vipring_relay_unknown_packets_total",], found["vipring_relay_held_packets_total",]) == (
        2,
        3,
    )
