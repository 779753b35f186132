"""When the client lists get a budget, and how they share it."""

from contextlib import asynccontextmanager, suppress

import anyio
import pytest
from anyio.abc import SocketAttribute

from announcer.relay.messages import FULL_LIST_SIZE, ClientListSize
from speaker.relay.listbudget import KEPT_THROUGH, ListBudget
from speaker.relay.planning.clientlists import BUDGET, ClientLists
from speaker.relay.proxyversion import ProxyVersion, read_version
from speaker.relaystatus import BudgetReason

SLOW = BudgetReason.SLOW_VERSION
UNKNOWN = BudgetReason.UNKNOWN_VERSION


def budget(mode, *answers):
    made = ListBudget()
    made.modes = [mode]
    for each in answers:
        made.answered(each)
    return made


@pytest.mark.parametrize(
    ("reason", "versions"),
    [
        (SLOW, ["v1.29.0", "v1.32.13", "v1.33.10", "v1.34.3", "v1.34.6+k3s1", "v1.35.3"]),
        (None, ["v1.33.11", "v1.34.7-eks-1", "v1.34.10", "v1.35.4", "v1.36.0", "v1.100.0", "v2.0.0"]),
        (UNKNOWN, ["", "v0.0.0-master", "latest"]),
    ],
)
def test_the_version_decides_in_nftables_mode(reason, versions):
    assert {budget("nftables", each, each).reason for each in versions} == {reason}
    assert {budget("iptables-nft", each).reason for each in versions} == {None}


def test_a_restart_of_either_program_shrinks_no_list():
    assert not ListBudget().is_decided
    assert not budget("nftables").is_decided
    assert not budget("nftables", "").is_decided
    assert budget("ipvs").is_decided
    restart = ["v1.35.4", *[""] * KEPT_THROUGH]
    assert budget("nftables", *restart, *restart).reason is None
    assert budget("nftables", *restart, "").reason is UNKNOWN
    assert budget("nftables", "v1.35.4", "v1.34.3").reason is SLOW


def test_the_lists_of_both_ip_versions_have_equal_shares():
    lists = ClientLists()
    lists.set_address(bytes([1] * 4), ["a/web"])
    assert lists.take_size() == [], "the budget is unknown"
    lists.has_budget = True
    assert lists.take_size() == [ClientListSize(BUDGET)]
    lists.set_address(bytes([2] * 4), ["a/dns"])
    assert lists.take_size() == []
    lists.set_address(bytes([1] * 16), ["a/web"])
    lists.set_address(bytes([3] * 4), ["b/web"])
    assert lists.take_size() == [ClientListSize(BUDGET // 3)]
    lists.set_address(bytes([1] * 16), [])
    assert lists.take_size() == [ClientListSize(BUDGET // 2)]
    lists.has_budget = False
    assert lists.take_size() == [ClientListSize(FULL_LIST_SIZE)]


@asynccontextmanager
async def serving(*chunks, host="127.0.0.1"):
    async def answer(stream):
        async with stream:
            await stream.receive()
            with suppress(anyio.BrokenResourceError):
                await stream.send(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                for each in (*chunks, b""):
                    await stream.send(b"%x\r\n%s\r\n" % (len(each), each))

    async with (
        await anyio.create_tcp_listener(local_host=host) as listener,
        anyio.create_task_group() as tasks,
    ):
        tasks.start_soon(listener.serve, answer)
        yield listener.extra(SocketAttribute.local_port)
        tasks.cancel_scope.cancel()


@pytest.mark.system
async def test_the_version_is_read_from_the_metrics():
    line = b'kubernetes_build_info{build_date="",git_commit="abc",git_version="v1.34.3+k3s1",go_version="go1.24"} 1\n'
    async with serving(b"other 1\n" * 20_000, line[:70], line[70:]) as port:
        assert await read_version(["127.0.0.2", "", "127.0.0.1"], port) == "v1.34.3+k3s1"
    async with serving(b"<html>another program</html>") as port:
        assert await read_version(["127.0.0.1"], port) == ""


@pytest.mark.system
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
async def test_the_metrics_may_listen_on_either_loopback_address(host):
    async with serving(b'kubernetes_build_info{git_version="v1.35.4"} 1\n', host=host) as port:
        with anyio.CancelScope() as polling:
            proxy = ProxyVersion(
                lambda hosts: read_version(hosts, port), lambda: "", lambda _: polling.cancel()
            )
            proxy.set_modes(["nftables"])
            await proxy.run()
    assert proxy.budget.is_decided
    assert proxy.budget.reason is None
