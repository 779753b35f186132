"""From when on a node says that it may own addresses."""

from ipaddress import ip_network

from speaker.ring.eligibility import STABLE_S, Eligibility, FlapDamper

A, B = ip_network("198.18.0.0/16"), ip_network("2001:2::/64")


def test_a_lost_link_counts_at_once_and_one_that_returned_after_a_while() -> None:
    ability = FlapDamper(5.0)
    assert not ability.update(True, 0.0, others=True), "that was known"
    assert ability.update(False, 1.0, others=True)
    assert not ability.update(False, 2.0, others=True)
    assert not ability.update(True, 3.0, others=True)
    assert not ability.update(True, 7.0, others=True), "it has been there since 3.0"
    assert not ability.tick(7.9, others=True)
    assert ability.tick(8.0, others=True)
    assert ability.able
    assert not ability.tick(99.0, others=True)


def test_only_the_latest_return_counts() -> None:
    ability = FlapDamper(5.0)
    ability.update(False, 0.0, others=True)
    ability.update(True, 1.0, others=True)
    assert not ability.update(False, 2.0, others=True)
    assert not ability.tick(9.0, others=False), "the link is gone"
    ability.update(True, 4.0, others=True)
    assert not ability.tick(8.9, others=True)
    assert ability.tick(9.0, others=True)


def test_a_link_that_comes_and_goes_counts_later_each_time() -> None:
    ability = FlapDamper(5.0)
    now = 1_000.0
    waits = []
    for _ in range(8):
        ability.update(False, now, others=True)
        ability.update(True, now, others=True)
        assert ability.again_at is not None
        waits.append(ability.again_at - now)
        assert ability.tick(ability.again_at, others=True)
        now += waits[-1] + 20.0
    assert waits == [5.0, 10.0, 20.0, 40.0, 60.0, 60.0, 60.0, 60.0]
    now += STABLE_S
    ability.update(False, now, others=True)
    ability.update(True, now, others=True)
    assert ability.again_at == now + 5.0, "it was there for long"


def test_where_no_other_may_own_addresses_it_counts_at_once() -> None:
    ability = FlapDamper(5.0)
    ability.update(False, 0.0, others=False)
    assert ability.update(True, 1.0, others=False)
    ability.update(False, 2.0, others=True)
    assert not ability.update(True, 3.0, others=True)
    assert ability.tick(3.5, others=False), "the last other is gone"


def test_each_segment_counts_for_itself():
    abilities = Eligibility(5.0, lambda _: True)
    assert abilities.update(True, {A}, 1.0)
    assert (abilities.able, abilities.lost) == (True, {A})
    assert abilities.update(True, {A, B}, 2.0)
    assert not abilities.update(True, {B}, 3.0)
    assert abilities.lost == {A, B}, "it has just returned"
    assert not abilities.tick(7.9)
    assert abilities.tick(8.0)
    assert abilities.lost == {B}
    assert abilities.update(False, {B}, 9.0)
    assert (abilities.able, abilities.lost) == (False, {B})


def test_a_segment_that_no_other_node_serves_counts_at_once():
    abilities = Eligibility(5.0, lambda prefix: prefix != A)
    abilities.update(True, {A, B}, 1.0)
    assert abilities.update(True, (), 2.0)
    assert abilities.lost == {B}


def test_a_segment_is_forgotten_when_its_loss_says_nothing_any_more():
    abilities = Eligibility(5.0, lambda _: False)
    abilities.update(True, {A}, 1.0)
    abilities.update(True, (), 2.0)
    abilities.tick(2.0 + STABLE_S - 0.1)
    assert abilities._prefixes
    abilities.tick(2.0 + STABLE_S)
    assert not abilities._prefixes
