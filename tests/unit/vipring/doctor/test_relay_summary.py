"""`doctor` says first that the relay or its second choice is unavailable, and keeps its verdict."""

from announcer.relay.messages import Available, Reason, Unavailable
from speaker.relay.availability import Availability
from speaker.relaystatus import RelayStatus
from tests.clusters import snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import diagnosis, says
from vipring.health.wording.relaylines import relay_lines


@recorded
def test_a_missing_module_reaches_the_log_and_doctor() -> None:
    relay = Availability("auto")
    for version in (4, 6):
        relay.report(Unavailable(version, Reason.KERNEL, f"the module nft_dup_ipv{version} is missing"))
    assert "nft_dup_ipv4" in relay.take_line().fields["reason"]
    found = diagnosis(says(snapshot(), "n1", "n2", relay=RelayStatus("auto", relay.state, relay.reason)))
    assert "without the relay a move breaks connections" in found.summary
    assert found.verdict == "well"
    assert "nft_dup_ipv4" in str(found.findings)


def test_in_ipvs_mode_the_verdict_names_the_cost_of_a_death_and_explain_names_each_part() -> None:
    relay = Availability("on")
    for version in (4, 6):
        relay.report(Available(version, "ipvs"))
    told = RelayStatus("on", relay.state, parts=relay.parts)
    found = diagnosis(says(snapshot(), "n1", "n2", relay=told))
    assert "after a node's death some new connections fail for 40 to 50 s" in found.summary
    assert "resets" not in found.summary
    assert (found.verdict, found.findings[0].id, found.findings[0].nodes) == (
        "well",
        "SecondChoiceOff",
        ("n1", "n2"),
    )
    assert list(relay_lines({"n1": told}, "n1")) == [
        "relay on n1: connection relaying on; Pod avoidance and spreading off, because kube-proxy runs in IPVS mode"
    ]
