"""How bench/apiaddress judges requests, and what it assumes of the election and of the manual."""

from bench.apiaddress.results import KEEPALIVED, VIPRING, Outage, Result, outage, table
from bench.apiaddress.trial import ADDRESS, SERVERS, pages_objects
from chaos.website.clients import Request
from election.order import digest


def test_requests_work_again_with_the_first_answer_after_the_last_loss():
    requests = [
        Request(VIPRING, 9.0, "", "closed", 0.0, "closed"),
        Request(VIPRING, 10.0, "", "", 0.1),
        Request(VIPRING, 11.0, "", "timeout", None),
        Request(VIPRING, 12.0, "", "timeout", 6.0),
        Request(VIPRING, 13.0, "", "timeout", 2.0),
        Request(VIPRING, 14.0, "", "", 0.5),
        Request(KEEPALIVED, 15.0, "", "503", 0.1, "503"),
    ]
    assert outage(requests, VIPRING, 10.0, 20.0) == Outage(2, 5, 4.5)
    assert outage(requests, KEEPALIVED, 10.0, 20.0) == Outage(1, 1, None)


def test_an_address_that_works_later_than_keepaliveds_breaks_the_promise():
    results = []
    for seconds in (3.0, 6.0, None):
        results.append(Result("crash", {VIPRING: Outage(1, 9, seconds), KEEPALIVED: Outage(2, 9, 5.0)}, 1, 0))
        results[-1].expect_no_later()
    assert [bool(result.complaints) for result in results] == [False, True, True]
    assert "| crash | 3.0 s, 1 of 9 lost | 5.0 s, 2 of 9 lost | 1 | 0 |  |" in table(results)


def test_the_address_ranks_the_servers_by_name_and_the_page_has_its_pool():
    assert tuple(sorted(SERVERS, key=lambda node: digest(node, ADDRESS))) == SERVERS
    pool, advertisement = pages_objects()
    assert pool["spec"]["addresses"] == [f"{ADDRESS}/32"]
    assert advertisement["metadata"]["name"] == "api"
