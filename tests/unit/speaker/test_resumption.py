"""An expired lease logs one line, and so does the resumption. Real changes keep their lines."""

import json
import time

import pytest
from structlog.testing import capture_logs

from announcer.layer2.claims.states import Reason, State
from announcer.layer2.messages import Announced, ClaimChanged, LeaseExpired, Sighted
from speaker.layer2.resumption import RESUME_S
from tests.unit.speaker.builders import VIP, piece, service
from tests.unit.speaker.fakes import Recorder
from tests.unit.speaker.states import alone, layer2, samples

ADDRESSES = [VIP + number for number in range(5)]
REST = ADDRESSES[1:]


class Bench:
    """A speaker that announces five addresses on two interfaces. Two Services share the first."""

    def __init__(self):
        self.speaker = alone()
        self.decider = self.speaker.state.decider
        self.layer2 = layer2(self.speaker.state)
        for number, address in enumerate(ADDRESSES):
            self.decider.set_service(service(f"s{number}", str(address)))
            self.decider.set_slice(piece(f"s{number}", "n1"))
        self.decide()
        self.feed_and_tick(*announcing(*ADDRESSES))

    def decide(self):
        self.speaker._perform(self.decider.take(time.monotonic()))

    def feed_and_tick(self, *events, later_s=0.0):
        """The log lines of these reports and of the next tick."""
        with capture_logs() as lines:
            for event in events:
                self.layer2.heard(event)
            self.layer2.tick(time.monotonic() + later_s)
            while self.speaker._inbox:
                self.speaker._inbox.popleft()()
        return lines

    def feed_and_summarize(self, *events, later_s=0.0):
        """The same as event and subject."""
        return [
            (line["event"], line.get("service") or line.get("interface") or line.get("addresses"))
            for line in self.feed_and_tick(*events, later_s=later_s)
            if line["event"] not in ("claimChanged", "ownerChanged")
        ]


def expiry():
    return LeaseExpired(time.monotonic(), 1)


def announcing(*addresses):
    for address in addresses:
        yield ClaimChanged(address, State.ASKING, Reason.WANTED, b"")
        yield ClaimChanged(address, State.ANNOUNCING, Reason.SILENCE, b"")
        yield from (Announced(address, name, time.monotonic()) for name in ("eth0", "eth1"))


@pytest.fixture
def bench(monkeypatch):
    monkeypatch.setattr("speaker.layer2.announcer.unread", lambda _: 0)
    return Bench()


WITHDRAWN = [("serviceWithdrawn", "default/s0"), ("serviceWithdrawn", "default/web")]
ANNOUNCED = [
    ("announced", "eth0"),
    ("announced", "eth1"),
    ("serviceAnnounced", "default/s0"),
    ("serviceAnnounced", "default/web"),
]


def test_each_expiry_and_each_resumption_is_one_line(bench):
    for _ in range(2):
        assert bench.feed_and_summarize(expiry()) == [("leaseExpired", 5)]
        assert bench.feed_and_summarize(*announcing(*REST)) == []
        assert bench.feed_and_summarize(*announcing(VIP)) == [("announcingResumed", 5)]
    assert bench.feed_and_summarize(later_s=RESUME_S) == []


async def test_status_metrics_events_and_the_journal_still_show_the_interruption(bench):
    async def shown():
        vips = json.loads(await bench.speaker.status({}))["vips"]
        series = [name for name, _ in samples(bench.speaker.state) if name == "metallb_speaker_announced"]
        return sum(vip["announcing"] for vip in vips), len(series)

    recorder = Recorder()
    bench.speaker._events.recorder = recorder
    bench.feed_and_tick(expiry())
    assert await shown() == (0, 0)
    bench.feed_and_tick(*announcing(*ADDRESSES))
    assert await shown() == (5, 6)
    resumed = 'announcing from node "n1", resumed: the speaker on n1 had stalled'
    assert [message for *_, message in recorder.events] == [resumed] * 6
    entries = json.loads(await bench.speaker.journal({}))["claims"]["entries"]
    for address in ADDRESSES:
        events = [entry[1] for entry in entries if entry[2] == str(address)]
        assert events == ["announced", "withdrawn", "announced"]


@pytest.mark.parametrize(
    "report",
    [
        ClaimChanged(VIP, State.HELD, Reason.HOLDER_ANSWERS, b"n2"),
        ClaimChanged(VIP, State.ANNOUNCING, Reason.TOLD_TO, b"n2"),
        ClaimChanged(VIP, State.CONFLICTED, Reason.STRANGER_ANSWERS, b"", bytes(6)),
        Sighted(VIP, b"n2", 1.0),
    ],
    ids=["held", "handed back", "conflict", "announced elsewhere"],
)
def test_an_address_that_another_had_is_logged_as_withdrawn_and_announced(bench, report):
    bench.feed_and_tick(expiry())
    assert sorted(bench.feed_and_summarize(report)) == WITHDRAWN
    assert bench.feed_and_summarize(*announcing(*REST)) == [("announcingResumed", 4)]
    assert sorted(bench.feed_and_summarize(*announcing(VIP))) == ANNOUNCED


def test_an_address_that_does_not_resume_is_logged_as_withdrawn(bench):
    bench.feed_and_tick(expiry(), *announcing(*REST))
    *withdrawn, resumed = bench.feed_and_tick(later_s=RESUME_S)
    assert [(line["event"], line["ip"], line["reason"]) for line in withdrawn] == [
        ("serviceWithdrawn", str(VIP), "leaseExpired")
    ] * 2
    assert (resumed["event"], resumed["addresses"]) == ("announcingResumed", 4)
    assert sorted(bench.feed_and_summarize(*announcing(VIP))) == ANNOUNCED


def test_a_service_that_is_deleted_meanwhile_is_logged_as_withdrawn(bench):
    bench.feed_and_tick(expiry())
    bench.decider.remove_service("default/s4")
    bench.decide()
    assert bench.feed_and_summarize() == [("serviceWithdrawn", "default/s4")]


def test_a_service_that_was_being_withdrawn_does_not_resume(bench):
    bench.decider.remove_service("default/s4")
    bench.decide()
    bench.feed_and_tick(expiry())
    assert bench.feed_and_summarize(*announcing(ADDRESSES[4])) == [("serviceWithdrawn", "default/s4")]


def test_a_new_service_and_a_new_interface_are_logged(bench):
    bench.feed_and_tick(expiry())
    bench.decider.set_service(service("new", str(VIP)))
    bench.decider.set_slice(piece("new", "n1"))
    bench.decide()
    assert bench.feed_and_summarize(*announcing(VIP), Announced(VIP, "eth2", 1.0)) == [
        ("announced", "eth2"),
        ("serviceAnnounced", "default/new"),
    ]


def test_a_second_expiry_before_all_have_resumed_loses_no_address(bench):
    assert bench.feed_and_summarize(expiry(), *announcing(VIP), expiry()) == [
        ("leaseExpired", 5),
        ("leaseExpired", 1),
    ]
    assert bench.feed_and_summarize(*announcing(*ADDRESSES)) == [("announcingResumed", 5)]
