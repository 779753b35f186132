"""Tables for the pure parts of the API client. The longer results are in recorded/part_cases.txt."""

import json
import random
import re
import ssl
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID

from cluster.api import wire
from cluster.api.aggregation import KNOWN_FOR_S, EventQueue, EventSource, ObjectReference
from cluster.api.backoff import Backoff
from cluster.api.corrections import Corrections
from cluster.api.credentials import StaticToken, TokenFile, in_cluster_access
from cluster.api.issuers import signed
from cluster.api.kubeconfig import context_names, kubeconfig_access, kubeconfig_paths
from cluster.api.proxies import proxy_of_environment
from cluster.api.relisting import RelistSlot
from cluster.api.tls import ClientTls, client_context
from cluster.api.watch import Deleted, ListWatch, OpenWatch, RequestPage, Trouble, Upserted
from cluster.errors import ApiError, ClusterError, CredentialsError, UnreachableError
from cluster.objects import Service
from tests.recorded import record
from tests.unit.cluster.support import Halves, bookmark, event, page, service, status


class Step(NamedTuple):
    """An input of `ListWatch`, and what the recorded story calls it."""

    title: str
    apply: Callable[[ListWatch, float], None]


def listed(*names, version=10, more=""):
    answer = page(version, *(service(name, 1) for name in names), more=more)
    title = f"page [{', '.join(names)}] at version {version!r}{', more follow' if more else ''}"
    return Step(title, lambda core, now: core.receive_page(answer, now))


def sends(title, *lines):
    return Step(title, lambda core, now: core.receive_data(b"".join(lines), now))


def fails(code=0):
    error = ApiError(code, "Why", "m") if code else UnreachableError("no answer")
    title = f"status {code}" if code else "no answer"
    return Step(title, lambda core, now: core.request_failed(error, now))


def read(raw):
    found = msgspec.json.decode(raw, type=Service)
    return None if found.spec.type == "Other" else found


OPENS = Step("the watch opens", ListWatch.watch_opened)
ENDS = Step("the watch ends", ListWatch.watch_ended)
RETURNS = Step("another watch recovers", ListWatch.server_returned)
DUE = Step("the timer fires", ListWatch.handle_timer)
GONE = sends("error event 410", status(410, "Other"))
BROKEN = sends("error event 500", status(500, "Why"))
BOOKMARK = sends("bookmark 11", bookmark(11))
WATCHING = [listed("a", "b"), OPENS]
RESUMES = [DUE, listed(), OPENS]
"""After a pause, the server's version is compared, and the watch opens again."""
RELISTS = [DUE, listed("a"), OPENS]
UNANSWERED = [fails(), DUE]
FORBIDDEN = [fails(403), DUE]
# A number among the steps is a pause in seconds.
STORIES = {
    "the server returns": [*UNANSWERED * 6, fails(), RETURNS, 1, RETURNS, DUE, RETURNS],
    "refusals do not wait for the server": [*WATCHING, *FORBIDDEN * 6, fails(403), RETURNS],
    "pages fail": [
        listed("a", more="1"),
        *UNANSWERED * 2,
        listed("b", more="2"),
        *UNANSWERED * 7,
        listed("c", version=""),
    ],
    "410 twice, and again later": [
        *WATCHING,
        GONE,
        *RELISTS,
        sends("error event Gone without a code", status(0, "Gone")),
        *RELISTS,
        BOOKMARK,
        GONE,
    ],
    "two errors at one version": [*WATCHING, BROKEN, *RESUMES, BROKEN, *RELISTS, BOOKMARK, BROKEN],
    "a healthy watch forgets errors": [
        *WATCHING,
        *[fails(), *RESUMES] * 2,
        *[10, ENDS, *RESUMES],
        *[fails(), *RESUMES],
        *[10, fails()],
    ],
    "a healthy watch forgets a failure at its version": [
        *WATCHING,
        *[BROKEN, *RESUMES],
        *[10, ENDS, *RESUMES],
        *[BROKEN, DUE],
    ],
    "a watch ends after 5 s": [*WATCHING, fails(), *RESUMES, 5, ENDS],
    "a watch ends after 296 s": [*WATCHING, fails(), *RESUMES, 296, ENDS],
    "the server returns twice": [
        *UNANSWERED * 6,
        *[fails(), RETURNS, RETURNS, *RELISTS],
        *FORBIDDEN * 6,
        *[fails(403), RETURNS],
    ],
    "a list without a version is fetched anew": [
        listed("a", more="1"),
        listed("b", version=""),
        DUE,
        listed("c"),
    ],
    "an event at the version of its object": [
        *WATCHING,
        sends("a is deleted", event("DELETED", service("a", 1))),
    ],
    "watches end on time": [
        *WATCHING,
        *[301, ENDS, listed(), OPENS],
        BOOKMARK,
        *[149, sends("c is added", event("ADDED", service("c", 12)))],
        *[149, ENDS],
    ],
    "a line is cut": [*WATCHING, sends("half a line", b'{"type"'), fails(), *RESUMES, BOOKMARK],
    "events that are old or not wanted": [
        *WATCHING,
        sends("a changes at version 12", event("MODIFIED", service("a", 12))),
        sends("a is deleted at version 11", event("DELETED", service("a", 11))),
        sends("b gets a type that is not wanted", event("MODIFIED", service("b", 13, type="Other"))),
    ],
    "versions that are no numbers": [*WATCHING, *UNANSWERED, listed(version="abc")],
    "a restore": [*WATCHING, *UNANSWERED * 2, listed(version=5), DUE, listed("a", version=5)],
}


def told(output):
    match output:
        case Upserted() | Deleted():
            return f"{type(output).__name__} {output.obj.metadata.name}"
        case RequestPage(version_only=True):
            return f"ask for the version (limit {output.limit})"
        case RequestPage():
            page_name = f"page {output.continue_token!r}" if output.continue_token else "the first page"
            return f"ask for {page_name} (limit {output.limit})"
        case OpenWatch():
            return f"watch from {output.resource_version} for {output.timeout_s} s"
        case Trouble():
            return f"Trouble ({output.error}; status {output.status}, retry in {output.retry_s:g} s)"
        case _:
            return type(output).__name__


@pytest.mark.parametrize("story", STORIES)
def test_lists_and_watches(story):
    core = ListWatch(Service, rng=Halves(0), limit=5, read=read)
    now = 0.0
    for step in [Step("start", lambda core, _: core.start()), *STORIES[story]]:
        if isinstance(step, int):
            now += step
            continue
        if step is DUE:
            now = core.next_deadline()
        step.apply(core, now)
        outputs = core.take_outputs()
        results = [told(output) for output in outputs]
        if core.next_deadline() is not None:
            results.append(f"timer at {core.next_deadline():g}")
        record(f"{now:g} s, {step.title}: {', '.join(results) or 'nothing'}")


def test_the_watch_overrules_partial_lists():
    core = ListWatch(Service, rng=Halves(0))
    core.start()
    listed("a", "b", "c", "z").apply(core, 0)
    core.watch_opened(0)
    parts = [core.begin_part(), core.begin_part()]
    core.receive_data(event("DELETED", service("a", 11)) + event("MODIFIED", service("b", 12)), 0)
    for part, names in zip((*parts, parts[0]), ("ad", "ad", "e"), strict=True):
        core.end_part(
            part, lambda each: each.metadata.name < "z", page(10, *(service(each, 1) for each in names)).items
        )
        assert sorted(core.store) == ["d/b", "d/d", "d/z"]


def test_a_page_is_decoded_in_steps(monkeypatch):
    monkeypatch.setattr(wire, "_BYTES_PER_ITERATION", 2 * len(json.dumps(service("a", 1))))
    monkeypatch.setattr(wire, "MAX_OBJECT_BYTES", 4000)
    items = [
        *(service(each, 1) for each in "abcde"),
        service("f", 1, type="Other"),
        {"metadata": {}, "spec": 1},
    ]
    *pauses, found = wire.decode_in_batches(
        json.dumps({"metadata": {}, "items": items}).encode(), read, "list"
    )
    (skipped,) = found.skipped
    assert len(pauses) == 3
    assert [item.metadata.name for item in found.items] == list("abcde")
    assert (skipped.key, skipped.error.partition(":")[0]) == ("", "object without a name")
    assert wire.next_limit(found, 250) == 21


def test_a_page_with_deeply_nested_managed_fields_is_read_without_them():
    deep = b'{"a":' * 20_000 + b"{}" + b"}" * 20_000
    items = b",".join(
        b'{"metadata":{"name":"%b","managedFields":[{"fieldsV1":%b}]}}' % (name, deep)
        for name in (b"a", b"b")
    )
    *_, found = wire.decode_in_batches(b'{"metadata":{},"items":[%b]}' % items, read, "list")
    assert [each.metadata.name for each in found.items] == ["a", "b"]


def test_events_take_turns_by_reason_and_lost_ones_are_named_once():
    queue = EventQueue(EventSource("speaker", "n1"), rng=random.Random(1), now=0)

    def add(name, reason, namespace="d"):
        queue.add(ObjectReference("Service", name, namespace, name), "Normal", reason, "m", wall="t", now=0)

    def post(now):
        taken = queue.take(now)
        queue.record_success(taken, now)
        return f"{type(taken).__name__} {taken.key[2]}"

    for name, reason in ("ax", "bx", "cy"):
        add(name, reason)
    assert [post(0) for _ in range(3)] == ["Create a", "Create c", "Create b"]
    add("c", "y")
    assert post(KNOWN_FOR_S) == "Create c"
    for names, count, named in (("abc", 3, "d/a, d/b, c"), ("d", 1, "d/d")):
        for name, reason in zip(names, "xxy", strict=False):
            add(name, reason, namespace="" if name == "c" else "d")
        queue.give_up()
        lost = queue.take_lost()
        assert (lost.count, str(lost), len(queue)) == (count, named, 0)


def test_the_pauses_between_corrections():
    corrections = Corrections(Halves(0))
    wrong = ["b", "a"]
    for now in range(0, 4000, 10):
        due = corrections.select(wrong, now)
        if due:
            record(f"{now} s: correct {' and '.join(due)}")


@pytest.mark.parametrize(("few_clients", "spread_s"), [(True, 1), (False, 10)])
def test_few_clients_spread_their_requests_less(few_clients, spread_s):
    assert Backoff(Halves(0), first_s=2, cap_s=2, few_clients=few_clients).spread() == spread_s


NOW = datetime(2026, 1, 1, tzinfo=UTC)
KEY = Ed25519PrivateKey.generate()
CA = x509.BasicConstraints(ca=True, path_length=None)


def certificate(*extensions, critical=True):
    name = x509.Name.from_rfc4514_string("CN=ca")
    builder = x509.CertificateBuilder(name, name, KEY.public_key(), 1, NOW, NOW + timedelta(2))
    for each in extensions:
        builder = builder.add_extension(each, critical)
    return builder.sign(KEY, None).public_bytes(Encoding.DER)


def usage(*, signs):
    return x509.KeyUsage(True, False, False, False, False, signs, False, False, False)


@pytest.mark.parametrize(
    ("extensions", "day", "trusted"),
    [
        *(([CA], day, 0 <= day <= 2) for day in (-1, 0, 2, 3)),
        ([], 1, False),
        ([usage(signs=True), x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), CA], 1, True),
        ([CA, usage(signs=False)], 1, False),
        ([CA, x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])], 1, False),
        ([CA, x509.NameConstraints([x509.DNSName("a.test")], None)], 1, False),
        ([CA, x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3"), b"")], 1, False),
    ],
)
def test_which_authority_may_vouch_for_a_certificate(extensions, day, trusted):
    assert signed(certificate(), certificate(*extensions), NOW + timedelta(day)) == trusted


def test_a_context_verifies_as_go_does():
    flags = client_context().verify_flags
    assert (bool(flags & ssl.VERIFY_X509_PARTIAL_CHAIN), bool(flags & ssl.VERIFY_X509_STRICT)) == (
        True,
        False,
    )
    (context,) = ClientTls(verify=False).contexts()
    assert (context.verify_mode, context.hostname_checks_common_name) == (ssl.CERT_NONE, False)


def test_only_a_changed_file_gives_a_new_context(tmp_path):
    file = tmp_path / "ca"
    pem = ssl.DER_cert_to_PEM_cert(certificate(CA))
    file.write_text(ssl.DER_cert_to_PEM_cert(b"broken") + pem)
    tls = ClientTls(ca_file=file)
    (first,) = tls.contexts()
    vouched = tls.vouch(certificate(), NOW)
    assert tls.vouch(certificate(CA), NOW) == vouched
    assert tls.contexts() == (first, vouched)
    file.unlink()
    assert tls.contexts() == (first, vouched)
    file.write_text(pem)
    (second,) = tls.contexts()
    assert second is not first


def outcome(function, folder):
    try:
        return function()
    except ClusterError as error:
        return str(error).replace(str(folder), "")


@pytest.mark.parametrize(
    "files",
    [
        {"ca_data": b"x", "ca_file": "ca"},
        {"ca_file": "ca"},
        {"ca_data": ssl.DER_cert_to_PEM_cert(b"broken").encode()},
        {"cert_data": b"x", "cert_file": "cert", "key_data": b"x", "key_file": "key"},
        {"cert_data": b"x", "key_file": "key"},
    ],
    ids=" ".join,
)
def test_unusable_certificates_are_named(files, tmp_path):
    given = {name: tmp_path / each if name.endswith("file") else each for name, each in files.items()}
    message = outcome(lambda: ClientTls(verify=False, **given), tmp_path)
    # OpenSSL's own words differ between its versions.
    record(re.sub(r"(\[SSL|PEM_LIB).*", "<OpenSSL's reason>", message))


def test_tokens_that_cannot_be_renewed(tmp_path):
    assert (StaticToken("a", "flag").refresh(), TokenFile(tmp_path / "gone", "a").refresh()) == (False, False)


@pytest.mark.parametrize("name", ["HOST", "PORT"])
def test_a_pod_has_both_variables(name, tmp_path):
    with pytest.raises(CredentialsError, match="does not run in a pod"):
        in_cluster_access({f"KUBERNETES_SERVICE_{name}": "1"}, tmp_path)


INSECURE = {"server": "https://a", "insecure-skip-tls-verify": True}
KUBECONFIGS = {
    "no server": ({}, {}),
    "port 0": ({"server": "http://a:0"}, {}),
    "a login without TLS": (
        {"server": "a:1", "tls-server-name": "b"},
        {"token": "t", "exec": {"command": "x"}},
    ),
    "a path without a scheme": ({"server": "a:1/path"}, {}),
    "a CA without verification": (INSECURE | {"certificate-authority-data": "YQ=="}, {}),
    "a missing certificate": (INSECURE, {"username": "u", "client-certificate": "gone"}),
    "as-uid alone": (INSECURE, {"as-uid": "1"}),
    "as-user-extra alone": (INSECURE, {"as-user-extra": {"a": ["b"]}}),
    "a group with a line break": (INSECURE, {"as": "u", "as-groups": ["a\n"]}),
    "impersonation": (INSECURE, {"as": "u"}),
    "an auth-provider": (INSECURE, {"auth-provider": {"name": "x"}}),
    "a token before a plugin": (INSECURE, {"exec": {"command": "x"}, "token": "t"}),
}


@pytest.mark.parametrize("case", KUBECONFIGS)
def test_kubeconfigs(case, tmp_path, monkeypatch):
    cluster, user = KUBECONFIGS[case]
    monkeypatch.setattr("cluster.api.kubeconfig.provider_login", lambda *_: StaticToken("of-a-provider", ""))
    entries = {
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}, None],
        "clusters": [{"name": "a", "cluster": cluster}],
        "users": [{"name": "a", "user": user}],
    }
    file = tmp_path / "config"
    file.write_text(json.dumps(entries))

    def access():
        found = kubeconfig_access([file], "a")
        return (
            f"server {found.server}, namespace {found.namespace}, TLS {bool(found.tls)}, "
            f"token {found.token and found.token.current()}, server name {found.server_name}, "
            f"headers {dict(found.headers)}"
        )

    record(outcome(access, tmp_path))
    assert context_names([tmp_path / "gone", file]) == ["a"]


def test_an_empty_kubeconfig_has_no_context(tmp_path):
    file = tmp_path / "config"
    file.touch()
    assert outcome(lambda: kubeconfig_access([file], "a"), tmp_path) == "/config: context 'a' is not defined"


@pytest.mark.parametrize(
    ("system", "variables", "having", "home"),
    [
        ("linux", "USERPROFILE", "", "/"),
        ("win32", "HOME HOMEDRIVE HOMEPATH USERPROFILE", "HOMEDRIVEHOMEPATH", "HOMEDRIVEHOMEPATH"),
        ("win32", "HOME HOMEDRIVE USERPROFILE", "USERPROFILE", "USERPROFILE"),
        ("win32", "HOME HOMEPATH USERPROFILE", "", "HOME"),
        ("win32", "HOMEDRIVE HOMEPATH USERPROFILE", "", "USERPROFILE"),
        ("win32", "HOMEDRIVE HOMEPATH", "", "HOMEDRIVEHOMEPATH"),
    ],
)
def test_the_home_of_the_default_kubeconfig(system, variables, having, home, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("cluster.api.kubeconfig.sys", type("System", (), {"platform": system}))
    Path(having, ".kube", "config").mkdir(parents=True)
    assert kubeconfig_paths(None, {each: each for each in variables.split()}) == (
        Path(home, ".kube", "config"),
    )


@pytest.mark.parametrize(
    ("server", "without", "direct"),
    [
        ("http://a.test", "a.test:80", True),
        ("http://a.test", "198.18.0.0/16", False),
        ("http://198.18.0.1", "198.18.0.9/16", True),
        ("http://[2001:2::1]", "2001:2:0::1", True),
    ],
)
def test_what_bypasses_a_proxy(server, without, direct):
    assert (proxy_of_environment(server, {"HTTP_PROXY": "proxy", "NO_PROXY": without}) is None) == direct


def test_a_large_cluster_draws_one_delay_for_each_list():
    slot = RelistSlot(range(1000), Halves(0))
    needed = []
    for step in (slot.draw, slot.release, slot.draw):
        needed.append(slot.needed)
        step()
    assert needed == [True, False, True]
