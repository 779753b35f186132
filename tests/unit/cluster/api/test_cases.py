"""The client and its tasks against a server in memory, in virtual time. Their timelines are in recorded/cases.txt."""

import errno
import gzip
import json
import logging
import socket
import ssl
import sys
from types import SimpleNamespace

import anyio
import httpx2
import pytest
from structlog.testing import capture_logs

from cluster.api.client import ApiClient, process_access
from cluster.api.connections import Connections
from cluster.api.credentials import Access
from cluster.api.events import EventRecorder, ObjectReference
from cluster.api.plugins import provider_login
from cluster.api.reflector import Reflector
from cluster.api.watch import Deleted, Upserted
from cluster.errors import ClusterError
from cluster.objects import Service
from tests.recorded import record
from tests.unit.cluster.api.virtual import VirtualLoop, beside, body, listed, refusal
from tests.unit.cluster.support import Halves, event, service, status

PATH = "/api/v1/services"


def note(*words):
    record(" ".join(map(str, (f"{anyio.current_time():.2f}", *words))))


@pytest.fixture
def play(monkeypatch):
    """Run a function with a client. The server gives the answers in their order, after any seconds among them."""
    for module in ("client", "events", "reflector"):
        monkeypatch.setattr(f"cluster.api.{module}.time", SimpleNamespace(monotonic=anyio.current_time))

    async def without_a_thread(function):
        return function()

    # The clock would jump while a thread runs.
    monkeypatch.setattr("anyio.to_thread.run_sync", without_a_thread)

    def run(function, *answers, **access):
        left = list(answers)

        async def answer(request):
            shown = {
                name: request.headers[name]
                for name in ("content-type", "authorization")
                if name in request.headers
            }
            note(
                request.method,
                request.url.raw_path.decode(),
                *shown.values(),
                *request.extensions.keys() - {"timeout"},
            )
            given = (3600, None)
            if left:
                given = left.pop(0)
            if isinstance(given, tuple):
                await anyio.sleep(given[0])
                given = given[1]
            if isinstance(given, Exception):
                raise given
            return given

        async def main():
            async with ApiClient(Access("http://api.invalid/", **access)) as client:
                try:
                    result = await function(client)
                except ClusterError as error:
                    wait = "" if error.retry_after_s is None else f"(wait {error.retry_after_s:g} s)"
                    note(f"raises {type(error).__name__}:", error, wait)
                else:
                    note("ends" if result is None else f"returns {result}")

        monkeypatch.setattr("cluster.api.client.Transport", lambda *_: httpx2.MockTransport(answer))
        anyio.run(main, backend_options={"loop_factory": VirtualLoop})

    return run


def caused(error, cause):
    error.__cause__ = cause
    return error


async def watch(client):
    async with client.watch(PATH, {}) as chunks:
        return [each async for each in chunks]


def get(client):
    return client.raw("GET", PATH)


ERRORS = [
    httpx2.ConnectTimeout(""),
    httpx2.ReadTimeout(""),
    httpx2.WriteTimeout(""),
    httpx2.ConnectError(""),
    httpx2.ProxyError("403"),
    httpx2.ReadError(""),
    httpx2.DecodingError("odd"),
    caused(httpx2.ConnectError("failed"), OSError(errno.EPERM, "details")),
    caused(httpx2.ConnectError("failed"), OSError("no number")),
    caused(httpx2.ConnectError(""), socket.gaierror(-2, "no such name")),
    caused(httpx2.ConnectError(""), ssl.SSLError(1, "wrong version")),
]


@pytest.mark.parametrize("error", ERRORS, ids=lambda error: type(error).__name__)
def test_each_failure_of_the_connection_has_its_words(play, error):
    play(get, error, proxy="http://user:secret@proxy.invalid", proxy_from="HTTP_PROXY", server_name="api")


@pytest.mark.parametrize("request_", [get, watch])
def test_answers_that_do_not_come_or_do_not_end(play, request_):
    play(request_)
    play(request_, body(b"a", 59, b"b", 2, b"c"))
    play(request_, body(b"a", httpx2.ReadError("cut")))


@pytest.mark.parametrize("after", ["7", "99999", "100000", "soon", "²".encode("latin-1")], ids=repr)
def test_only_a_short_number_is_a_time_to_wait(play, after):
    play(get, body(b"", code=503, Retry_After=after))


@pytest.mark.parametrize("code", [429, 503])
def test_only_too_many_requests_slow_the_client_down(play, code):
    async def several(client):
        with pytest.raises(ClusterError):
            await get(client)
        return [await each(client) for each in (watch, get, get, get)]

    play(several, refusal(code, Retry_After="3"), *(body(b"a") for _ in range(4)))


@pytest.mark.parametrize(("code", "renewed"), [(401, True), (401, False), (403, True), (401, None)])
def test_a_request_is_repeated_once_with_a_new_token(play, code, renewed):
    token = None if renewed is None else SimpleNamespace(current=lambda: "token", refresh=lambda: renewed)
    play(get, refusal(code), refusal(code), token=token)


LISTS = {
    "pages": lambda: [listed("a", more="1"), listed("b")],
    "expired twice": lambda: [listed("a", more="1"), refusal(410), listed("a", more="1"), refusal(410)],
    "expired at once": lambda: [refusal(410)],
    "failed later": lambda: [listed("a", more="1"), refusal(500)],
    "endless": lambda: [listed("a", more="1") for _ in range(4)],
    "too large": lambda: [body(b" " * 401) for _ in range(3)],
    "just small enough": lambda: [body(b'{"metadata": {}, "items": []}'.ljust(400))],
    "compressed and cut": lambda: [
        body(gzip.compress(b'{"metadata": {}, "items": []}')[:-4], Content_Encoding="GZIP")
    ],
}


@pytest.mark.parametrize("case", LISTS)
def test_lists(play, case, monkeypatch):
    monkeypatch.setattr("cluster.api.client.MAX_PAGES", 2)
    monkeypatch.setattr("cluster.api.client.MAX_OBJECT_BYTES", 400)

    async def names(client):
        items, version = await client.list(PATH, Service, limit=16, label_selector="a=b")
        return [each.metadata.name for each in items], version

    play(names, *LISTS[case]())


def test_a_vanished_server_is_noticed_by_keepalives(monkeypatch):
    given = []

    def record_options(_, options, *__):
        given.append(options)
        return httpx2.MockTransport(print)

    monkeypatch.setattr("cluster.api.client.Transport", record_options)
    for dead_peer_s in (30, 1):
        ApiClient(Access("http://api.invalid"), dead_peer_s=dead_peer_s)
    assert [[value for *_, value in each] for each in given] == [
        [1, 1, 15, 5, 3, 30_000],
        [1, 1, 1, 1, 3, 1000],
    ]


@pytest.mark.parametrize(
    ("flag", "variables"), [("flag", "HOST"), (None, "HOST CONFIG"), (None, "HOST"), (None, "")]
)
def test_the_order_of_the_sources_of_credentials(flag, variables, monkeypatch):
    monkeypatch.setattr("cluster.api.client.in_cluster_access", lambda _: "the Pod's account")
    monkeypatch.setattr("cluster.api.client.kubeconfig_access", lambda *_: "a kubeconfig")
    names = {"HOST": "KUBERNETES_SERVICE_HOST", "CONFIG": "KUBECONFIG"}
    found = process_access(flag, {names[each]: "x" for each in variables.split()})
    assert found == ("the Pod's account" if (flag, variables) == (None, "HOST") else "a kubeconfig")


DEAD = httpx2.ConnectError("")
ATTEMPTS = {
    "the first answers": lambda: [body(b"")],
    "a refusal counts": lambda: [DEAD, refusal(403)],
    "late answers and errors do not": lambda: [(1, body(b"")), (1, DEAD), body(b"")],
    "the pauses grow": lambda: [*[DEAD] * 17, body(b"")],
}


@pytest.mark.parametrize("case", ATTEMPTS)
def test_staggered_connections(play, case):
    async def work(_):
        note("works")
        await anyio.sleep(2)

    play(
        lambda client: Connections(client.separate, note).once(
            work, lambda error: note(error or "connected")
        ),
        *ATTEMPTS[case](),
    )


def test_renewal_restarts_all_work_on_new_connections(play):
    async def work(_):
        note("works")
        await anyio.sleep_forever()

    async def renewed(client):
        connections = Connections(client.separate, str)
        async with beside(*[lambda: connections.run(work)] * 2):
            await anyio.sleep(1)
            connections.renew()
            await anyio.sleep(1)

    play(renewed, *(body(b"") for _ in range(4)))


POSTS = {
    "accepted": list,
    "unauthorized, and then a server error": lambda: [refusal(401), refusal(500), body({}), DEAD],
    "there already": lambda: [refusal(409)],
    "conflict of a repeat": lambda: [body({}), body({}), refusal(409)],
    "forbidden again and again": lambda: [refusal(403) for _ in range(4)],
}


@pytest.mark.parametrize("case", POSTS)
def test_events(play, case):
    async def post(client):
        recorder = EventRecorder(client, component="speaker", rng=Halves(0))
        async with beside(recorder.run):
            for name in "abac":
                recorder.event(ObjectReference("Service", name, "d", name), "Normal", "why", "text")
                await recorder.flush(30)
                note(
                    f"posted {recorder.posted}, pending {recorder.pending}, dropped {recorder.dropped},",
                    f"last error {recorder.last_error}",
                )
                await anyio.sleep(20)
        recorder.give_up()

    with capture_logs() as lines:
        play(post, *POSTS[case](), *(body({}) for _ in range(4)))
    record(*json.loads(json.dumps(lines)))


def staying(*lines):
    return body(*lines, 9000)


SELECTED = {"label_selector": "a=b", "field_selector": "c=d"}
REFLECTIONS = {
    "a watch that ends": (
        {},
        lambda: [listed("a"), body(event("ADDED", service("b", 11)), 5), listed(version=11), staying()],
    ),
    "a watch that stays silent": ({}, lambda: [(5, listed("a")), staying(), listed(), staying()]),
    "a second list": (
        SELECTED,
        lambda: [
            listed("a"),
            staying(5, status(410, "Expired")),
            listed("b", more="1"),
            listed("c"),
            staying(),
        ],
    ),
    "a broken watch": (
        SELECTED,
        lambda: [listed("a"), body(5, DEAD), DEAD, listed(), staying(), listed(), staying()],
    ),
    "a broken watch in a namespace": (
        SELECTED | {"path": "/api/v1/namespaces/d/services"},
        lambda: [listed("a"), body(5, DEAD), listed(), staying(), listed(), staying()],
    ),
    "a refused label selector": (
        {"label_selector": "a=b", "selectors_optional": True},
        lambda: [refusal(414), listed("a"), staying()],
    ),
    "refused selectors": (SELECTED, lambda: [refusal(400), listed("a"), staying()]),
    "refused optional selectors": (
        SELECTED | {"selectors_optional": True},
        lambda: [refusal(500), refusal(400), refusal(400), listed("a"), staying()],
    ),
}


def kind_of(change):
    name = change.obj.metadata.name if isinstance(change, Upserted | Deleted) else ""
    return f"{type(change).__name__} {name}"


@pytest.mark.parametrize("case", REFLECTIONS)
def test_lists_and_watches(play, case):
    options, answers = REFLECTIONS[case]

    async def before_relist():
        note("before the second list")

    async def reflect(client):
        callbacks = {
            "on_trouble": lambda each: note(kind_of(each)),
            "on_watching": lambda on: note("watching", on),
            "before_relist": before_relist,
        }
        reflector = Reflector(client, item=Service, rng=Halves(0), **{"path": PATH} | callbacks | options)
        assert (reflector.synced, reflector.restore_suspected) == (False, False)
        async with beside(lambda: reflector.run(lambda change: note(kind_of(change)))):
            await anyio.sleep(600 if "silent" in case else 30)
        assert (reflector.synced, reflector.last_error) == (True, None)
        assert reflector.restore_suspected, "etcd could be restored while the reflector is stopped"
        return sorted(reflector.store)

    play(reflect, *answers())


def test_a_part_is_listed_beside_the_watch(play):
    async def fails():
        raise ClusterError("no answer")

    async def reflect(client):
        async def found():
            return (await client.list(PATH, Service))[0]

        reflector = Reflector(client, PATH, Service, rng=Halves(0))
        reflector.select("a=b")
        async with beside(lambda: reflector.run(lambda change: note(kind_of(change)))):
            await anyio.sleep(1)
            with pytest.raises(ClusterError):
                await reflector.list_part(lambda _: True, fails)
            await reflector.list_part(lambda each: each.metadata.name < "c", found)
            return sorted(reflector.store)

    play(reflect, listed("a", "c"), staying(), listed("b", "d"))


LOGINS = {
    "tokens": ([], {"tokens": ["Bearer a", "Bearer b", None]}),
    "nothing": ([], {}),
    "no file of a provider": (["[Errno 2] No such file"], {}),
    "an exception": ([], {"error": ValueError("two\nlines")}),
}


@pytest.mark.parametrize("case", LOGINS)
def test_logins_by_a_provider(case, monkeypatch):
    logged, result = LOGINS[case]
    tokens = iter(result.get("tokens", ()))
    handlers = list(logging.getLogger().handlers)

    def load_kube_config(client_configuration, **_):
        for text in logged:
            logging.getLogger().error(text)
        if "error" in result:
            raise result["error"]
        vars(client_configuration).update(result, get_api_key_with_prefix=lambda *_, **__: next(tokens, None))

    client = SimpleNamespace(Configuration=SimpleNamespace)
    monkeypatch.setitem(
        sys.modules,
        "kubernetes",
        SimpleNamespace(client=client, config=SimpleNamespace(load_kube_config=load_kube_config)),
    )
    try:
        token = provider_login("config", "lab")
        record(f"token {token.current()}")
        for _ in range(2):
            renewed = token.refresh()
            record(f"{'renewed' if renewed else 'not renewed'}: token {token.current()}")
    except ClusterError as error:
        record(error)
    assert logging.getLogger().handlers == handlers


@pytest.mark.parametrize(("request_", "read_s"), [(get, 30), (watch, None)])
def test_only_a_watch_may_be_silent_for_long(play, request_, read_s):
    answer = body(b"a")
    play(request_, answer)
    assert answer.request.extensions["timeout"]["read"] == read_s


@pytest.mark.parametrize("certificate", [None, {"subjectAltName": (("DNS", "api"),)}])
def test_the_names_in_the_servers_certificate(play, certificate):
    answer = body(b"")
    tls = certificate and SimpleNamespace(getpeercert=lambda: certificate)
    answer.extensions["network_stream"] = SimpleNamespace(get_extra_info=lambda _: tls)
    play(ApiClient.certified_names, answer)


@pytest.mark.parametrize("refused", [True, False])
def test_only_a_refused_certificate_makes_the_client_read_its_authorities_again(play, refused):
    class Context(ssl.SSLContext):
        def load_verify_locations(self, file):
            note("loads", file)

    cause = ssl.SSLCertVerificationError()
    cause.verify_code = 20
    cause.verify_message = "unknown issuer"
    error = caused(httpx2.ConnectError(""), cause if refused else None)
    play(get, error, tls=Context(ssl.PROTOCOL_TLS_CLIENT), ca_file="ca.crt")


def test_each_recovery_wakes_only_those_that_wait(play):
    async def recover(client):
        async def wait():
            while True:
                await client.next_recovery()
                note("wakes")

        client.signal_recovery()
        async with beside(wait):
            for _ in range(2):
                await anyio.sleep(1)
                client.signal_recovery()
            await anyio.sleep(1)

    play(recover)


def test_work_that_is_done_ends_the_attempts_that_hang(play):
    play(lambda client: Connections(client.separate, str).once(get), (50, body(b"")), body(b""), body(b""))


@pytest.mark.parametrize(
    ("failures", "times", "namespaces"),
    [
        (0, [0] * 50 + [0.05, 0.1, 0.15], ["first"] + ["d"] * 52),
        (1, [0] + [0.25] * 50 + [0.3, 0.35, 0.4], ["first"] + ["d"] * 52 + ["first"]),
    ],
    ids=["accepted", "the first fails"],
)
def test_a_flood_of_events_is_paced_and_a_failed_one_goes_last(
    play, failures, times, namespaces, monkeypatch
):
    async def flood(client):
        recorder = EventRecorder(client, component="speaker", rng=Halves(0))
        for number in range(53):
            about = ObjectReference("Service", "a", "first" if number == 0 else "d", str(number))
            recorder.event(about, "Normal", "why", "text")
        async with beside(recorder.run):
            await recorder.flush(30)

    noted = []
    monkeypatch.setattr(f"{__name__}.note", lambda *words: noted.append((anyio.current_time(), words)))
    play(flood, *(refusal(500) for _ in range(failures)), *(body({}) for _ in range(53)))
    posts = [(at, words[1]) for at, words in noted if words[0] == "POST"]
    assert [at for at, _ in posts] == pytest.approx(times)
    assert [path for _, path in posts] == [f"/api/v1/namespaces/{name}/events" for name in namespaces]


def test_a_long_list_lets_other_tasks_run(play, monkeypatch):
    monkeypatch.setattr("cluster.api.reflector._CHANGES_PER_ITERATION", 3)
    changes = []
    seen = set()

    async def count():
        while not changes or len(changes) < 8:
            seen.add(len(changes))
            await anyio.lowlevel.checkpoint()

    async def reflect(client):
        async with beside(lambda: Reflector(client, PATH, Service, rng=Halves(0)).run(changes.append)):
            await count()

    play(reflect, listed(*"abcdefg"), staying())
    assert seen == {0, 3, 6}
