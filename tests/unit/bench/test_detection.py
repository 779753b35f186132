"""The price of quicker detection is measured with the settings that the flags give."""

from bench import detection, ring_faults


def test_more_heartbeats_tolerate_only_a_shorter_cut():
    default, faster = (
        detection.tolerated_s(ring_faults.cut, detection.setting_of(flags), rings=1)
        for flags in detection.SETTINGS[:2]
    )
    assert 0 < faster < default / 2
