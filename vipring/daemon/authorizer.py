"""Decides who may read /metrics over HTTPS: caches the API server's token reviews, and rate-limits new ones.

Pure: the caller passes the time. A token is identified by its digest. See docs/internals/processes.md#metrics-by-https.
"""

from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from typing import Final

from cluster.api.pace import Rate
from vipring.daemon.ratelimit import RateLimit

ALLOWED_S: Final = 60.0
"""How long a bearer token is accepted before the API server must review it again.

A revoked token works for this long. A lower value costs more requests to the API server.
"""
REFUSED_S: Final = 10.0
"""How long a token's refusal, or a failed token review, is cached. A new permission takes this long to apply."""
OUTAGE_S: Final = 900.0
"""How long after its last successful review a token stays allowed while reviews fail.
With a lower value, a shorter outage of the API server interrupts the metrics."""
MAX_TOKENS: Final = 64
"""The maximum number of cached allowed tokens. Refused tokens have their own cache, so they evict no allowed one."""
MAX_REVIEWS: Final = 4
"""The maximum number of concurrent API server reviews of unknown tokens.

With more, unauthenticated clients can put more load on the API server.
"""
REVIEWS_OF_CLIENT: Final = Rate(per_s=0.2, burst=5)
REVIEWS: Final = Rate(per_s=1.0, burst=10)
"""The rate limit on API server reviews of unknown tokens, for all clients of one process together.

An attacker can cause this rate on each speaker, so the API server's load multiplies by the number of nodes.
"""
KNOWN_S: Final = 900.0
"""How long a client address is exempt from the global rate limits after an authorized request.

The exemption is by address because Prometheus's token changes hourly.
"""
MAX_KNOWN: Final = 16
"""The maximum number of recently authorized client addresses that are exempt from the global rate limits."""


class AuthResult(IntEnum):
    """The result of authorizing a request. Each value is the HTTP status of the response."""

    ALLOWED = 200
    UNAUTHENTICATED = 401
    FORBIDDEN = 403
    THROTTLED = 429
    UNAVAILABLE = 503


class Review(Enum):
    """What to do about a token without a cached result: START a review, or JOIN the one in flight.

    After START, pass the review's result to `Authorizer.finish_review`.
    """

    START = auto()
    JOIN = auto()


@dataclass(frozen=True, slots=True)
class _Allowed:
    reviewed_at: float
    review_due: float


class Authorizer:
    """Caches the results of token reviews, and decides when a request may cause a new review."""

    def __init__(self) -> None:
        self._allowed: dict[bytes, _Allowed] = {}
        self._refused: dict[bytes, tuple[AuthResult, float]] = {}
        self._in_flight: dict[bytes, str] = {}
        """The digest of each token under review, with the client address that caused the review."""
        self._allowed_at: dict[str, float] = {}
        """The time of the last authorized request, by client address."""
        self._limit = RateLimit(each=REVIEWS_OF_CLIENT, total=REVIEWS)

    def request(self, token: bytes, client: str, now: float) -> AuthResult | Review:
        """Authorize a request from the address `client`, or return a `Review` if its token must be reviewed first."""
        self._expire(now)
        known = self._allowed.get(token)
        if known is not None and now < known.review_due:
            self._remember(client, now)
            return AuthResult.ALLOWED
        if token in self._refused:
            return self._refused[token][0]
        if token in self._in_flight:
            return Review.JOIN
        # Do not rate-limit the review of a previously allowed token. Otherwise a flood of requests could lock
        # Prometheus out, or delay noticing that the token was revoked.
        if known is None:
            admitted = self._admit(client, now)
            if not admitted:
                return AuthResult.THROTTLED
        self._in_flight[token] = client
        return Review.START

    def finish_review(self, token: bytes, result: AuthResult, now: float) -> AuthResult:
        """Cache a token review's result (UNAVAILABLE if it failed), and return the status for waiting requests."""
        self._expire(now)
        client = self._in_flight.pop(token)
        known = self._allowed.pop(token, None)
        if result is AuthResult.ALLOWED:
            self._allowed[token] = _Allowed(now, now + ALLOWED_S)
        elif result is AuthResult.UNAVAILABLE and known is not None:
            # Keep a previously allowed token valid: the metrics are needed most while the API server is down.
            self._allowed[token] = _Allowed(known.reviewed_at, now + REFUSED_S)
        else:
            self._refused[token] = result, now + REFUSED_S
        for cache in (self._allowed, self._refused):
            if len(cache) > MAX_TOKENS:
                del cache[next(iter(cache))]
        if token not in self._allowed:
            return result
        self._remember(client, now)
        return AuthResult.ALLOWED

    def knows(self, client: str, now: float) -> bool:
        """Whether this client address has sent an authorized request within the last KNOWN_S seconds."""
        return client in self._allowed_at and now < self._allowed_at[client] + KNOWN_S

    def _admit(self, client: str, now: float) -> bool:
        known = self.knows(client, now)
        has_room = known or len(self._in_flight.keys() - self._allowed.keys()) < MAX_REVIEWS
        if not has_room:
            return False
        return self._limit.admit(client, now, known=known)

    def _remember(self, client: str, now: float) -> None:
        self._allowed_at.pop(client, None)
        self._allowed_at[client] = now
        if len(self._allowed_at) > MAX_KNOWN:
            del self._allowed_at[next(iter(self._allowed_at))]

    def _expire(self, now: float) -> None:
        self._allowed = {
            key: allowed for key, allowed in self._allowed.items() if now < allowed.reviewed_at + OUTAGE_S
        }
        self._refused = {key: refused for key, refused in self._refused.items() if now < refused[1]}
