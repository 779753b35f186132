"""Who may read /metrics by HTTPS, and how many reviews clients can cause."""

import pytest

from vipring.daemon.authorizer import (
    ALLOWED_S,
    KNOWN_S,
    MAX_KNOWN,
    MAX_REVIEWS,
    MAX_TOKENS,
    OUTAGE_S,
    REFUSED_S,
    REVIEWS,
    REVIEWS_OF_CLIENT,
    Authorizer,
    AuthResult,
    Review,
)

GOOD = b"good"
PROMETHEUS = "198.18.0.1"


def ask(authorizer, token, now, result, client=PROMETHEUS):
    """The verdict, and whether it took a review."""
    found = authorizer.request(token, client, now)
    if found is not Review.START:
        return found, False
    return authorizer.finish_review(token, result, now), True


@pytest.mark.parametrize(
    ("result", "kept_s"),
    [
        (AuthResult.ALLOWED, ALLOWED_S),
        (AuthResult.UNAUTHENTICATED, REFUSED_S),
        (AuthResult.FORBIDDEN, REFUSED_S),
        (AuthResult.UNAVAILABLE, REFUSED_S),
    ],
)
def test_a_verdict_is_kept_until_it_expires(result, kept_s):
    authorizer = Authorizer()
    assert ask(authorizer, GOOD, 0, result) == (result, True)
    assert ask(authorizer, GOOD, kept_s - 0.1, None) == (result, False)
    assert ask(authorizer, GOOD, kept_s, AuthResult.FORBIDDEN) == (AuthResult.FORBIDDEN, True)


def test_requests_with_one_token_share_a_review_and_only_a_few_are_in_flight():
    authorizer = Authorizer()
    found = [authorizer.request(b"%d" % number, str(number), 0) for number in range(MAX_REVIEWS + 1)]
    assert found == [Review.START] * MAX_REVIEWS + [AuthResult.THROTTLED]
    assert authorizer.request(b"0", "other", 0) is Review.JOIN
    authorizer.finish_review(b"0", AuthResult.UNAUTHENTICATED, 0)
    assert authorizer.request(GOOD, PROMETHEUS, 0) is Review.START


def test_an_allowed_token_outlasts_a_short_outage_and_no_other_does():
    authorizer = Authorizer()
    ask(authorizer, GOOD, 0, AuthResult.ALLOWED)
    for now in range(int(ALLOWED_S), int(OUTAGE_S), int(REFUSED_S)):
        assert ask(authorizer, GOOD, now, AuthResult.UNAVAILABLE) == (AuthResult.ALLOWED, True)
        assert ask(authorizer, GOOD, now + 1, None) == (AuthResult.ALLOWED, False)
    assert ask(authorizer, GOOD, OUTAGE_S, AuthResult.UNAVAILABLE)[0] is AuthResult.UNAVAILABLE


def test_a_revoked_token_does_not_come_back_in_an_outage():
    authorizer = Authorizer()
    ask(authorizer, GOOD, 0, AuthResult.ALLOWED)
    ask(authorizer, GOOD, ALLOWED_S, AuthResult.FORBIDDEN)
    assert ask(authorizer, GOOD, ALLOWED_S + REFUSED_S, AuthResult.UNAVAILABLE)[0] is AuthResult.UNAVAILABLE


@pytest.mark.parametrize(("clients", "rate"), [(1, REVIEWS_OF_CLIENT), (1000, REVIEWS)])
def test_a_flood_of_unknown_tokens_is_bounded_and_keeps_no_known_one_out(clients, rate):
    authorizer = Authorizer()
    seconds = 200
    reviews = 0
    ask(authorizer, GOOD, 0, AuthResult.ALLOWED)
    for number in range(seconds * 20):
        now = number / 20
        reviews += ask(authorizer, b"%d" % number, now, AuthResult.UNAUTHENTICATED, str(number % clients))[1]
        assert ask(authorizer, GOOD, now, AuthResult.ALLOWED)[0] is AuthResult.ALLOWED
    assert rate.per_s * seconds <= reviews <= rate.per_s * seconds + rate.burst
    assert ask(authorizer, GOOD, seconds + ALLOWED_S, AuthResult.FORBIDDEN) == (AuthResult.FORBIDDEN, True)


def test_one_client_leaves_reviews_for_the_others():
    authorizer = Authorizer()
    for number in range(100):
        ask(authorizer, b"%d" % number, 0, AuthResult.UNAUTHENTICATED, "198.18.0.66")
    assert ask(authorizer, GOOD, 0, AuthResult.ALLOWED) == (AuthResult.ALLOWED, True)


def test_the_token_with_the_oldest_review_leaves_a_full_cache():
    authorizer = Authorizer()
    for number in range(MAX_TOKENS + 1):
        assert ask(authorizer, b"%d" % number, 5 * number, AuthResult.ALLOWED)[0] is AuthResult.ALLOWED
    now = 5 * MAX_TOKENS + 5
    assert ask(authorizer, b"0", now, AuthResult.UNAVAILABLE)[0] is AuthResult.UNAVAILABLE
    assert ask(authorizer, b"1", now, AuthResult.UNAVAILABLE)[0] is AuthResult.ALLOWED


@pytest.mark.parametrize("reviews_end", [True, False])
def test_a_flood_does_not_lock_out_the_next_token_of_a_known_address(reviews_end):
    authorizer = Authorizer()
    ask(authorizer, GOOD, 0.0, AuthResult.ALLOWED)
    for number in range(100):
        token = b"%d" % number
        answer = authorizer.request(token, f"198.18.1.{number}", 30.0)
        if answer is Review.START and reviews_end:
            authorizer.finish_review(token, AuthResult.UNAUTHENTICATED, 30.0)
    assert authorizer.request(b"rotated", "198.18.0.2", 30.0) is AuthResult.THROTTLED
    found = [authorizer.request(b"rotated %d" % number, PROMETHEUS, 30.0) for number in range(9)]
    assert found.count(Review.START) == REVIEWS_OF_CLIENT.burst


def test_only_the_latest_addresses_with_an_allowed_token_are_known():
    authorizer = Authorizer()
    others = [f"198.18.1.{number}" for number in range(MAX_KNOWN)]
    for client in others:
        ask(authorizer, GOOD, 0.0, AuthResult.ALLOWED)
        ask(authorizer, GOOD, 0.0, AuthResult.ALLOWED, client)
    ask(authorizer, b"bad", 0.0, AuthResult.FORBIDDEN, "198.18.0.2")
    unknown = [each for each in (PROMETHEUS, *others, "198.18.0.2") if not authorizer.knows(each, 1.0)]
    assert unknown == [others[0], "198.18.0.2"]
    assert not authorizer.knows(PROMETHEUS, KNOWN_S)
