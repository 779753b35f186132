"""What the processes log and show of their trouble with the API server."""

from cluster.api.errorlog import AGAIN_S, ApiTroubles, Line
from cluster.api.watch import ObjectSkipped, Recovered, Trouble
from cluster.errors import ApiError, CertificateError, UnreachableError


def test_an_outage_that_changes_its_kind_is_logged_again_but_not_often() -> None:
    troubles = ApiTroubles()
    now = 1000.0
    for after, error, logged in (
        (0.0, "no answer within 30 s", True),
        (1.0, "401 Unauthorized: expired", False),
        (AGAIN_S, "no answer within 31 s", False),
        (0.0, "401 Unauthorized: expired", True),
        (AGAIN_S, "401 Unauthorized: expired", False),
    ):
        now += after
        line = troubles.note("nodes", Trouble(error, 1.0), now)
        assert line == (Line("warning", "apiTrouble", {"kind": "nodes", "error": error}) if logged else None)
        assert troubles.errors == {"nodes": error}


def test_a_recovery_ends_the_outage_of_one_kind() -> None:
    troubles = ApiTroubles()
    refused = Trouble("refused", 1.0)
    assert troubles.note("nodes", refused, 1.0)
    assert troubles.note("services", refused, 1.0)
    assert troubles.note("nodes", Recovered(), 2.0) == Line("info", "apiRecovered", {"kind": "nodes"})
    assert troubles.note("nodes", Recovered(), 2.0) is None
    assert troubles.errors == {"services": "refused"}
    assert troubles.note("nodes", refused, 3.0)
    assert troubles.note("services", refused, 3.0) is None


def test_a_skipped_object_is_always_logged_and_is_no_outage() -> None:
    troubles = ApiTroubles()
    for _ in range(2):
        line = troubles.note("pods", ObjectSkipped("unreadable"), 1.0)
        assert line == Line("warning", "objectSkipped", {"kind": "pods", "error": "unreadable"})
    assert not troubles.errors


def test_the_kind_of_the_first_error_is_known() -> None:
    troubles = ApiTroubles()
    errors = {
        "a": (ApiError(401, "Unauthorized", ""), "unauthorized"),
        "b": (ApiError(403, "Forbidden", ""), "forbidden"),
        "c": (CertificateError("expired"), "certificate"),
        "d": (UnreachableError("refused"), "noAnswer"),
    }
    for kind, (error, _) in reversed(errors.items()):
        troubles.note(kind, Trouble.of(error, 1.0), 0.0)
    for kind, (_, fault) in errors.items():
        assert troubles.fault == fault
        troubles.note(kind, Recovered(), 1.0)
    assert troubles.fault == ""
