"""`doctor` says first that the relay is unavailable, and keeps its verdict."""

from announcer.relay.messages import Reason, Unavailable
from speaker.relay.availability import Availability
from speaker.status import RelayStatus
from tests.clusters import snapshot
from tests.unit.vipring.health.test_findings import says
from vipring.doctor.diagnosis import diagnosis


def test_a_missing_module_reaches_the_log_and_doctor() -> None:
    relay = Availability("auto")
    for version in (4, 6):
        relay.report(Unavailable(version, Reason.KERNEL, f"the module nft_dup_ipv{version} is missing"))
    assert "nft_dup_ipv4" in relay.take_line().fields["reason"]
    found = diagnosis(says(snapshot(), "n1", "n2", relay=RelayStatus("auto", relay.state, relay.reason)))
    assert "without the relay a move resets connections" in found.summary
    assert found.verdict == "well"
    assert "nft_dup_ipv4" in str(found.findings)
