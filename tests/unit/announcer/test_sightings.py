"""Of the many frames of another member's announcement, the speaker hears of the first."""

from announcer.layer2.claims.sightings import MAX_REPORTS, WINDOW_S, Sightings

VIP = bytes([198, 18, 1, 1])


def test_only_a_new_announcer_is_reported():
    sightings = Sightings()
    for now, name in enumerate([b"n2", b"n2", b"n3", b"n3"]):
        sightings.record_announcement(VIP, name, now)
    sightings.forget(VIP)
    sightings.record_announcement(VIP, b"n3", 5)
    assert sightings.take() == [(VIP, b"n2", 0), (VIP, b"n3", 2), (VIP, b"n3", 5)]
    assert sightings.take() == []


def test_replayed_frames_cause_a_bounded_number_of_reports():
    sightings = Sightings()
    for number in range(2 * MAX_REPORTS):
        sightings.record_announcement(VIP, (b"n2", b"n3")[number % 2], 1.0)
    assert len(sightings.take()) == MAX_REPORTS
    sightings.record_announcement(VIP, b"n2", 1.0 + WINDOW_S)
    assert len(sightings.take()) == 1


def test_each_window_begins_with_its_first_report_and_has_the_full_limit():
    sightings = Sightings()
    for start in (1.0, 1.0 + WINDOW_S):
        for number in range(MAX_REPORTS + 1):
            sightings.record_announcement(VIP, (b"n2", b"n3")[number % 2], start + number / MAX_REPORTS)
        assert len(sightings.take()) == MAX_REPORTS
