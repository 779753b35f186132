"""Writing a Service's addresses: nothing else in the object changes."""

import msgspec
import pytest

from cluster.api.client import ApiClient
from cluster.api.credentials import Access
from cluster.errors import ApiError
from cluster.objects import LoadBalancerIngress, Service
from cluster.services.status import StatusWriter, write_ingress
from tests.unit.cluster.scripted import Answer, Request, ScriptedServer

pytestmark = pytest.mark.system

INGRESS = [LoadBalancerIngress(ip="198.18.1.0")]
PATH = "/api/v1/namespaces/d/services/web"


class Stored:
    """One Service with fields that nobody here knows; a PUT with another version is a conflict."""

    def __init__(self, conflicts: int = 0) -> None:
        self.conflicts = conflicts
        self.version = 5
        self.puts: list[dict[str, object]] = []
        self.status: dict[str, object] = {"conditions": [{"type": "Kept"}], "loadBalancer": {}}

    def object(self) -> dict[str, object]:
        metadata = {"name": "web", "namespace": "d", "uid": "u1", "resourceVersion": str(self.version)}
        return {
            "metadata": metadata | {"finalizers": ["kept"]},
            "spec": {"unheard": {"of": [1.5, None]}},
            "status": self.status,
        }

    async def __call__(self, request: Request, answer: Answer) -> None:
        if request.method == "GET":
            await answer.json(self.object())
            return
        body = msgspec.json.decode(request.body, type=dict[str, object])
        self.puts.append(body)
        assert request.path == f"{PATH}/status"
        if self.conflicts:
            self.conflicts -= 1
            self.version += 1
            await answer.status(409, "Conflict")
        else:
            self.status = msgspec.convert(body["status"], dict[str, object])
            self.version += 1
            await answer.json(self.object())


async def test_only_the_addresses_change() -> None:
    stored = Stored()
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        before = stored.object()
        written = await write_ingress(client, "d/web", INGRESS, uid="u1")
        assert written is not None
        assert written.status.load_balancer.ingress == INGRESS
        assert written.metadata.resource_version == "6"
        assert stored.puts == [
            before
            | {
                "status": {
                    "conditions": [{"type": "Kept"}],
                    "loadBalancer": {"ingress": [{"ip": "198.18.1.0"}]},
                }
            }
        ]
        assert await write_ingress(client, "d/web", INGRESS) is not None
        assert len(stored.puts) == 1, "what is right already is not written"
        cleared = await write_ingress(client, "d/web", [])
        assert cleared is not None
        assert stored.status["loadBalancer"] == {}


async def test_conflict_reads_again() -> None:
    stored = Stored(conflicts=3)
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        assert await write_ingress(client, "d/web", INGRESS) is not None
    versions = [
        msgspec.convert(body["metadata"], dict[str, object])["resourceVersion"] for body in stored.puts
    ]
    assert versions == ["5", "6", "7", "8"]


async def test_endless_conflict_is_an_error() -> None:
    stored = Stored(conflicts=1000)
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        with pytest.raises(ApiError, match="409 Conflict"):
            await write_ingress(client, "d/web", INGRESS)
    assert len(stored.puts) == 5


async def test_gone_service_is_fine() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.status(404, "NotFound")

    async with ScriptedServer(handler) as server, ApiClient(Access(server.url)) as client:
        assert await write_ingress(client, "d/web", INGRESS) is None


async def test_another_service_of_the_same_name_is_left_alone() -> None:
    stored = Stored()
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        assert await write_ingress(client, "d/web", INGRESS, uid="earlier") is None
    assert not stored.puts


async def test_other_refusals_are_raised() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.status(403, "Forbidden")

    async with ScriptedServer(handler) as server, ApiClient(Access(server.url)) as client:
        with pytest.raises(ApiError, match="403 Forbidden"):
            await write_ingress(client, "d/web", INGRESS)


class Patched(Stored):
    """The same Service; a patch of another version is a conflict, and `refusal` answers every patch."""

    def __init__(self, refusal: int = 0) -> None:
        super().__init__()
        self.refusal = refusal
        self.methods: list[str] = []
        self.patches: list[dict[str, object]] = []

    async def __call__(self, request: Request, answer: Answer) -> None:
        self.methods.append(request.method)
        if request.method != "PATCH":
            await super().__call__(request, answer)
            return
        assert request.path == f"{PATH}/status"
        assert request.headers["content-type"] == "application/merge-patch+json"
        body = msgspec.json.decode(request.body, type=dict[str, dict[str, object]])
        self.patches.append(body)
        if self.refusal:
            await answer.status(self.refusal, "Refused")
        elif body["metadata"]["resourceVersion"] != str(self.version):
            await answer.status(409, "Conflict")
        else:
            self.status |= body.get("status", {})
            self.version += 1
            await answer.json(self.object())

    def seen(self) -> Service:
        """The Service as a watch shows it now."""
        return msgspec.convert(self.object(), Service)


async def test_a_write_is_one_patch_of_the_addresses() -> None:
    stored = Patched()
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        writer = StatusWriter(client)
        written = await writer.write(stored.seen(), INGRESS)
        assert written is not None
        assert written.status.load_balancer.ingress == INGRESS
        await writer.write(stored.seen(), [])
    assert stored.methods == ["PATCH", "PATCH"]
    assert stored.patches == [
        {
            "metadata": {"resourceVersion": "5"},
            "status": {"loadBalancer": {"ingress": [{"ip": "198.18.1.0"}]}},
        },
        {"metadata": {"resourceVersion": "6"}, "status": {"loadBalancer": {"ingress": []}}},
    ]
    assert stored.status == {"conditions": [{"type": "Kept"}], "loadBalancer": {"ingress": []}}


async def test_a_service_that_changed_since_is_read_and_replaced() -> None:
    stored = Patched()
    seen = stored.seen()
    stored.version = 9
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        writer = StatusWriter(client)
        assert await writer.write(seen, INGRESS) is not None
        assert await writer.write(stored.seen(), []) is not None
    assert stored.methods == ["PATCH", "GET", "PUT", "PATCH"], "one conflict says nothing of the next write"


@pytest.mark.parametrize("refusal", [0, 403], ids=["patch", "no right to patch"])
async def test_an_address_that_the_watch_has_not_shown_is_not_overwritten(refusal) -> None:
    stored = Patched(refusal)
    seen = stored.seen()
    stored.version = 9
    stored.status["loadBalancer"] = {"ingress": [{"ip": "198.18.1.7"}]}
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        assert await StatusWriter(client).write(seen, INGRESS) is None
    assert stored.methods == ["PATCH", "GET"]


async def test_a_successor_of_the_same_name_is_left_alone() -> None:
    stored = Patched()
    seen = stored.seen()
    earlier = msgspec.structs.replace(
        seen, metadata=msgspec.structs.replace(seen.metadata, uid="u0", resource_version="3")
    )
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        assert await StatusWriter(client).write(earlier, INGRESS) is None
    assert stored.methods == ["PATCH", "GET"]


async def test_without_the_right_to_patch_it_is_asked_for_once() -> None:
    stored = Patched(refusal=403)
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        writer = StatusWriter(client)
        assert await writer.write(stored.seen(), INGRESS) is not None
        assert await writer.write(stored.seen(), []) is not None
    assert stored.methods == ["PATCH", "GET", "PUT", "GET", "PUT"]


async def test_a_server_in_trouble_is_asked_once_and_no_more() -> None:
    stored = Patched(refusal=429)
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        with pytest.raises(ApiError, match="429"):
            await StatusWriter(client).write(stored.seen(), INGRESS)
    assert stored.methods == ["PATCH"]


ADDED = [
    {"hostname": "own.example"},
    {"ip": "198.18.1.0", "hostname": "web.example", "ipMode": "Proxy", "ports": [{"port": 80}]},
]


@pytest.mark.parametrize("refusal", [0, 403], ids=["patch", "no right to patch"])
@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        (["198.18.1.0"], ADDED),
        (["198.18.1.0", "2001:2::1"], [ADDED[1], {"ip": "2001:2::1"}, ADDED[0]]),
        (["198.18.1.1"], [{"ip": "198.18.1.1"}]),
    ],
    ids=["same", "one more", "another"],
)
async def test_what_others_added_stays_as_long_as_the_address(refusal, addresses, expected) -> None:
    stored = Patched(refusal)
    stored.status["loadBalancer"] = {"ingress": ADDED}
    async with ScriptedServer(stored) as server, ApiClient(Access(server.url)) as client:
        ingress = [LoadBalancerIngress(each) for each in addresses]
        await StatusWriter(client).write(stored.seen(), ingress, {"note": "new"})
    assert (stored.version, stored.status["loadBalancer"]) == (6, {"ingress": expected})
