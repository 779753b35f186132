"""Which states of the relay count as lasting, so that takeovers wait."""

import pytest

from announcer.relay.messages import Available, Reason, Unavailable
from speaker.relay.absence import ALONE_S, RelayAbsence
from speaker.relay.availability import Availability
from speaker.relay.proxywait import KubeProxyWait


def absence_after(*reports, mode="auto", had_rules=False):
    availability = Availability(mode)
    availability.needed = {4}
    kube_proxy = KubeProxyWait(tuple)
    if had_rules:
        kube_proxy.set_found(4)
    for report in reports:
        availability.report(report)
        missing = isinstance(report, Unavailable) and report.reason is Reason.NO_KUBE_PROXY
        kube_proxy.set_missing(report.version, missing=missing)
    return RelayAbsence(availability, kube_proxy)


@pytest.mark.parametrize(
    ("reports", "settings", "absent"),
    [
        ([], {}, ()),
        ([], {"mode": "off"}, (4,)),
        ([Unavailable(4, Reason.CILIUM)], {"had_rules": True}, (4,)),
        ([Unavailable(4, Reason.NO_KUBE_PROXY)], {}, (4,)),
        ([Unavailable(4, Reason.NO_KUBE_PROXY)], {"had_rules": True}, ()),
        ([Unavailable(4, Reason.SHORTAGE)], {}, ()),
        ([Available(4, "ipvs"), Unavailable(6, Reason.KERNEL)], {}, ()),
    ],
)
def test_only_a_lasting_lack_in_an_ip_version_in_use_counts(reports, settings, absent):
    assert absence_after(*reports, **settings).update_versions({4}, 0.0) == absent


def test_a_running_relay_is_absent_after_a_long_time_without_a_verified_neighbour():
    absence = absence_after(Available(4, "nftables"))
    assert absence.update_versions((), 0.0) == ()
    assert absence.update_versions((), ALONE_S - 1) == ()
    assert absence.update_versions((), ALONE_S) == (4,)
    assert absence.update_versions({4}, ALONE_S + 1) == ()
    assert absence.update_versions((), ALONE_S + 2) == ()
