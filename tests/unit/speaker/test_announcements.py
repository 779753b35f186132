"""Announced means: the responder said so."""

from ipaddress import IPv4Address

from speaker.announcements import Announcements, ServiceAnnounced, ServiceWithdrawn
from speaker.decide.changes import Decisions, Offer

IP = IPv4Address("198.18.1.1")
WEB = Offer("default/web", IP, "lan", "layer2")
API = Offer("default/api", IP, "lan", "layer2")


def offered(*offers: Offer) -> Decisions:
    return Decisions((), frozenset(offer.ip for offer in offers), offers, {})


def withdrawn(offer: Offer, reason: str, table: frozenset[IPv4Address] = frozenset()) -> Decisions:
    return Decisions((), table, (), {offer: reason})


def test_an_offer_is_not_an_announcement() -> None:
    announced = Announcements(lambda _: False)
    assert announced.apply_decisions(offered(WEB)) == []
    assert not announced.is_announcing(IP)
    assert announced.add_interface(IP, "eth0") == [ServiceAnnounced(WEB)]
    assert announced.is_announcing(IP)
    assert announced.add_interface(IP, "eth1") == []
    assert list(announced.interfaces(IP)) == ["eth0", "eth1"]
    assert announced.shown() == [WEB]


def test_withdrawn_only_when_the_responder_is_silent() -> None:
    announced = Announcements(lambda _: False)
    announced.apply_decisions(offered(WEB))
    announced.add_interface(IP, "eth0")
    assert announced.apply_decisions(withdrawn(WEB, "notOwner")) == []
    assert announced.is_announcing(IP)
    assert announced.remove_address(IP) == [ServiceWithdrawn(WEB, "notOwner")]
    assert announced.shown() == []


def test_a_sharing_service_comes_and_goes_at_once() -> None:
    announced = Announcements(lambda _: False)
    announced.apply_decisions(offered(WEB))
    announced.add_interface(IP, "eth0")
    assert announced.apply_decisions(offered(API)) == [ServiceAnnounced(API)]
    assert announced.apply_decisions(withdrawn(WEB, "serviceDeleted")) == [
        ServiceWithdrawn(WEB, "serviceDeleted")
    ]
    assert announced.is_announcing(IP)
    assert announced.shown() == [API]


def test_an_expired_lease_withdraws_everything_and_the_next_report_brings_it_back() -> None:
    announced = Announcements(lambda _: False)
    announced.apply_decisions(offered(WEB))
    announced.add_interface(IP, "eth0")
    assert announced.withdraw_after_expiry() == [ServiceWithdrawn(WEB, "leaseExpired")]
    assert not announced.is_announcing(IP)
    assert announced.add_interface(IP, "eth0") == [ServiceAnnounced(WEB)]


def test_an_offer_that_ended_before_its_first_frame_leaves_no_trace() -> None:
    announced = Announcements(lambda _: False)
    announced.apply_decisions(offered(WEB))
    assert announced.apply_decisions(withdrawn(WEB, "notOwner")) == []
    assert announced.add_interface(IP, "eth0") == []
    assert announced.remove_address(IP) == []
    announced.apply_decisions(offered(WEB))
    announced.add_interface(IP, "eth0")
    assert announced.remove_address(IP) == [ServiceWithdrawn(WEB, "responderSilent")]


def test_what_was_announced_on_a_vanished_interface_only_is_announced_no_more() -> None:
    announced = Announcements(lambda _: False)
    announced.apply_decisions(offered(WEB))
    announced.add_interface(IP, "eth0")
    announced.add_interface(IP, "eth1")
    assert announced.set_interfaces(["eth1"]) == []
    assert list(announced.interfaces(IP)) == ["eth1"]
    assert announced.set_interfaces([]) == [ServiceWithdrawn(WEB, "interfaceDown")]
    assert not announced.is_announcing(IP)
    assert announced.add_interface(IP, "eth1") == [ServiceAnnounced(WEB)]


def test_a_service_that_was_deleted_during_a_handover_is_withdrawn_when_that_is_called_off() -> None:
    announced = Announcements(lambda _: False)
    announced.apply_decisions(offered(WEB, API))
    announced.add_interface(IP, "eth0")
    assert announced.apply_decisions(Decisions((), frozenset(), (), {WEB: "notOwner", API: "notOwner"})) == []
    assert announced.apply_decisions(offered(WEB)) == [ServiceWithdrawn(API, "notOwner")]
    assert announced.shown() == [WEB]
