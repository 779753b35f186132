"""Which addresses a Service keeps while another controller writes its status."""

from speaker.decide.lastaddresses import LastAddresses
from tests.unit.speaker.decide.racks import LAN, OUTSIDE, WAN, WEB, balancer, cluster, serve

SHARING = {"metadata annotations": {"metallb.io/allow-shared-ip": "a"}}
OVERWRITTEN = balancer([OUTSIDE])


def only_lan(address):
    return address == LAN


def test_only_addresses_that_are_still_in_a_pool_are_kept():
    last = LastAddresses()
    assert last.resolve(OVERWRITTEN, (LAN, WAN), only_lan, {}, {}) == (LAN,)
    assert last.kept(WEB) == (LAN,)


def test_with_nothing_to_keep_the_status_counts():
    last = LastAddresses()
    assert last.resolve(OVERWRITTEN, (WAN,), only_lan, {}, {}) == (OUTSIDE,)
    assert last.kept(WEB) == ()


def test_a_deleted_service_does_not_take_a_kept_address_away():
    assert LastAddresses().resolve(OVERWRITTEN, (LAN,), only_lan, {LAN: ["default/deleted"]}, {}) == (LAN,)


def test_a_deleted_service_is_not_told_to_give_its_address_up():
    last = LastAddresses()
    heir = balancer([LAN], name="heir")
    last.resolve(OVERWRITTEN, (LAN,), only_lan, {}, {})
    assert last.losers(heir, [WEB], {WEB: OVERWRITTEN}) == [WEB]
    assert last.losers(heir, [WEB], {}) == []


def test_all_services_that_keep_a_shared_address_lose_it_to_its_new_user():
    made = cluster()
    for shown in (LAN, OUTSIDE):
        for name in "ab":
            serve(made, [shown], SHARING, name=name)
    assert made.users(LAN) == ("default/a", "default/b")
    assert serve(made, [LAN]).users(LAN) == (WEB,)


def test_a_recreated_service_keeps_the_address_that_it_has_had_itself():
    made = serve(cluster(), [WAN], {"metadata uid": "first"})
    for shown in (LAN, OUTSIDE):
        serve(made, [shown], {"metadata uid": "second"})
    assert made.announced_for(WEB) == (LAN,)
