"""What is asked of the API server about a token, and what its answers mean."""

from types import SimpleNamespace

import msgspec
import pytest

from vipring.daemon.authorizer import AuthResult
from vipring.daemon.reviews import review

USER = {"username": "prometheus", "uid": "1", "groups": ["readers"], "extra": {"scope": ["a"]}}
KNOWN = {"authenticated": True, "user": USER}
TOKEN_REVIEW = (
    "/apis/authentication.k8s.io/v1/tokenreviews",
    {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": "secret"}},
)
ACCESS_REVIEW = (
    "/apis/authorization.k8s.io/v1/subjectaccessreviews",
    {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {
            "user": "prometheus",
            "uid": "1",
            "groups": ["readers"],
            "extra": {"scope": ["a"]},
            "nonResourceAttributes": {"path": "/metrics", "verb": "get"},
        },
    },
)


@pytest.mark.parametrize(
    ("statuses", "verdict"),
    [
        ([{"user": {}, "error": "invalid bearer token"}], AuthResult.UNAUTHENTICATED),
        ([{"authenticated": False, "user": USER}], AuthResult.UNAUTHENTICATED),
        ([KNOWN, {"allowed": False}], AuthResult.FORBIDDEN),
        ([KNOWN, {"allowed": False, "denied": True}], AuthResult.FORBIDDEN),
        ([KNOWN, {}], AuthResult.FORBIDDEN),
        ([KNOWN, {"allowed": True}], AuthResult.ALLOWED),
    ],
)
async def test_a_token_needs_both_reviews(statuses, verdict):
    asked = []

    async def create(path, body, kind):
        asked.append((path, body))
        return msgspec.convert({"status": statuses[len(asked) - 1]}, kind)

    assert await review(SimpleNamespace(create=create), "secret") is verdict
    assert asked == [TOKEN_REVIEW, ACCESS_REVIEW][: len(statuses)]
