"""Real speakers with two flags of MetalLB 0.16.2: periodic announcements, and no metrics."""

import sys

import pytest

from chaos import install
from chaos.family import Family
from chaos.lab.lab import Lab
from chaos.stage import Stage
from vipring import manifests

V4, V6 = "198.18.1.1", "2001:2:0:1::1:1"
COUNT = f"""
from scapy.all import ARP, ICMPv6ND_NA, IPv6, sniff
def is_arp(frame):
    return ARP in frame and frame.dst == "ff:ff:ff:ff:ff:ff" and frame[ARP].psrc == frame[ARP].pdst == "{V4}"
def is_ndp(frame):
    return ICMPv6ND_NA in frame and frame[IPv6].dst == "ff02::1" and frame[ICMPv6ND_NA].tgt == "{V6}"
for wanted, count in ((is_arp, 26), (is_ndp, 3)):
    print(len(sniff(iface="eth0", lfilter=wanted, count=count, timeout=40)))
"""
"""Waits for gratuitous frames. The first count outlasts the bursts of the takeover."""


@pytest.mark.slow(seconds=20)
@pytest.mark.timeout(150)
async def test_announcements_go_on_and_only_metrics_are_off():
    async with Lab(2) as lab:
        stage = Stage(lab)
        manifest = install.vipring(["--gratuitous-arp-interval=1"]).replace("--port=7472", "--port=0")
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply([install.secret(install.random_key()), *manifests.documents(manifest)])
        await lab.apply(manifests.documents(install.pool_config(f"{V4}/32", f"{V6}/128")))
        await stage.ring_is(stage.nodes, 90)
        await lab.apply(install.echo_objects(stage.nodes, {"echo": ()}, Family.DUAL))

        _, output = await lab.run("client", [sys.executable, "-c", COUNT])
        assert output.split()[-2:] == ["26", "3"], output

        async def http_status(path):
            url = f"http://{lab.node_address(stage.nodes[0])}:7472/{path}"
            return (await lab.run("client", ["curl", "-so", "/dev/null", "-w", "%{http_code}", url]))[1]

        assert [await http_status(path) for path in ("metrics", "healthz")] == ["404", "200"]
