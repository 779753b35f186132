"""The rules load with the manifest's capabilities.

These cases run first, so the kernel must load each module on demand.
"""

import contextlib
import ctypes
import os
import re
import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

from announcer.child import privileges
from announcer.host.arp import answers_for_ipvs
from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import (
    Available,
    ResetLimit,
    Segment,
    ServiceAddress,
    SpreadAddress,
    Unavailable,
)
from announcer.relay.ruleset import spreadrules
from announcer.relay.ruleset.rules import TABLE
from announcer.relay.table import Table
from chaos.lab import modules
from chaos.lab.errors import LabError
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import IP, TEE, VERSIONS, VIP, packed
from tests.lab.support.relay.stepped import Stepped

CASES = Cases()
case = CASES.add


def begin() -> None:
    assert "nft_dup_ipv4" not in Path("/proc/modules").read_text(), "an earlier case has loaded the rules"
    prepare()


def prepare() -> None:
    # Of the manifest's two capabilities, the rules need this one.
    privileges.keep_only({"NET_ADMIN"})
    for ip in IP.values():
        nftables.run_script(f"table {ip} kube-proxy {{ chain services {{ accept; }}; }}")


def load(version: int, *, spreading: bool) -> Available | Unavailable:
    """Write one rule set, and return what the speaker would learn."""
    events = []
    table = Table(version, events.append)
    table.remove()
    table.entries.stage(ServiceAddress(packed(VIP[version])))
    if spreading:
        table.entries.stage(SpreadAddress(1, packed(VIP[version]), 0))
    table.commit(replace=True)
    table.sync(0)
    (event,) = events
    return event


@contextlib.contextmanager
def without(*modules: str) -> Iterator[None]:
    with tempfile.NamedTemporaryFile("w", dir="/etc/modprobe.d", suffix=".conf") as settings:
        print(*(f"blacklist {each}" for each in modules), sep="\n", file=settings, flush=True)
        yield


@case
def a_module_that_cannot_be_loaded_is_named():
    privileges.keep_only({"NET_ADMIN"})
    try:
        modules.load("br_netfilter")
    except LabError as error:
        refusal = str(error)
    else:
        refusal = ""
    assert refusal.endswith("sudo modprobe -a br_netfilter"), refusal


@case
def missing_modules():
    begin()
    with without("nft_dup_ipv4", "xt_TEE"):
        refused = load(4, spreading=False)
    with without("nft_hash", "nf_conntrack_netlink"):
        partly = load(6, spreading=True)
    assert isinstance(refused, Unavailable), refused
    assert "nft_dup_ipv4" in refused.detail, refused
    assert "xt_TEE" in refused.detail, refused
    # Only spreading needs nft_hash.
    assert isinstance(partly, Available), partly
    assert "nft_hash" in partly.cannot_spread, partly
    assert partly.reset_limits == (ResetLimit.NO_CONNTRACK,), partly


@case
def tee_only_where_dup_is_missing():
    begin()
    with without("nft_dup_ipv4"):
        assert load(4, spreading=True) == Available(4, "nftables", tee=True)
        assert load(6, spreading=True) == Available(6, "nftables", tee=TEE in os.environ)


@case
def four_rule_sets():
    begin()
    for version in VERSIONS:
        for spreading in (False, True):
            event = load(version, spreading=spreading)
            assert event == Available(version, "nftables", tee=TEE in os.environ), f"{spreading=}: {event}"
            assert bool(nftables.rules_of(Netfilter(), version, TABLE, spreadrules.CHAIN)) == spreading


@case
def no_modprobe_at_rest():
    tracing = Path("/sys/kernel/tracing")
    assert not ctypes.CDLL(None).mount(b"tracefs", bytes(tracing), b"tracefs", 0, None)
    switch = tracing / "events/module/module_request/enable"
    prepare()
    process = Stepped(*(Segment(1, packed(each)) for each in VIP.values()))
    assert sum(isinstance(each, Available) for each in process.events) == len(VERSIONS), process.events
    switch.write_text("1")
    assert process.run_checks(10) == []
    answers_for_ipvs([])
    with contextlib.suppress(OSError):
        socket.if_nametoindex("control")
    switch.write_text("0")
    requested = re.findall(r"module_request: (\S+)", (tracing / "trace").read_text())
    assert requested == ["netdev-control"], requested
