"""How long an address waits that nobody answers for, and when it need not any more."""

import pytest

from announcer.layer2.claims.unanswered import AT_ONCE, RETRY_S, Unanswered

ETH0 = (2,)
ETH1 = (3,)


def test_the_more_ask_unanswered_on_an_interface_the_longer_each_waits() -> None:
    vain = Unanswered()
    many = [number.to_bytes(4, "big") for number in range(4 * AT_ONCE)]
    waits = [vain.add(address, ETH0) for address in many]
    assert waits[:AT_ONCE] == [RETRY_S] * AT_ONCE
    assert waits[-1] == pytest.approx(4 * RETRY_S)
    assert vain.add(many[0], ETH0) == pytest.approx(4 * RETRY_S), "it counts once"
    assert vain.add(b"abcd", ETH1) == RETRY_S


def test_somebody_who_is_heard_ends_the_wait_of_all_on_that_interface() -> None:
    vain = Unanswered()
    for address, home in ((b"aaaa", ETH0), (b"bbbb", ETH0), (b"cccc", ETH0), (b"dddd", ETH1)):
        vain.add(address, home)
    vain.discard(b"bbbb")
    vain.discard(b"unknown")
    assert vain.take(ETH0) == [b"aaaa", b"cccc"]
    assert vain.take(ETH0) == []
    vain.discard(b"cccc")
    vain.add(b"aaaa", ETH0)
    vain.discard(b"aaaa")
    assert vain.homes() == [ETH1]
    vain.clear()
    vain.discard(b"dddd")
    assert vain.take(ETH1) == []
