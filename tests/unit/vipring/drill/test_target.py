"""What a drill would do, and where it is refused."""

import json
from pathlib import Path

import msgspec
import pytest

from cluster.objects import ObjectMeta, Service, ServicePort, ServiceSpec
from speaker.status import SpeakerStatus
from vipring.drill.errors import DrillError
from vipring.drill.target import DNS_QUERY, DrillPort, Moving, drill_port, owned, target

RECORDED = json.loads((Path(__file__).parent.parent / "status.json").read_bytes())
TCP = DrillPort(80, "TCP")


def service(*ports):
    return Service(ObjectMeta(name="other", namespace="default"), ServiceSpec(ports=list(ports)))


def status(**changed):
    """n1 announces 198.18.1.1 and owns what is in `also`."""
    return msgspec.convert({**RECORDED, **changed}, SpeakerStatus)


def refused(own, address="198.18.1.1"):
    with pytest.raises(DrillError) as caught:
        target(service(), address, own, TCP)
    return str(caught.value)


def vip(address, owner, ranking, **more):
    return {
        "address": address,
        "services": [f"default/s{address[-1]}"],
        "owner": owner,
        "announcing": owner == "n1",
        "since": "",
        "ranking": ranking,
        **more,
    }


def test_every_other_address_of_the_owner_moves():
    vips = [
        *RECORDED["vips"],
        vip("198.18.1.2", "n1", ["n1", "n3", "n2"]),
        vip("198.18.1.3", "n1", ["n1"]),
        vip("198.18.1.4", "n2", ["n2", "n1"]),
    ]
    found = target(service(), "198.18.1.1", status(vips=vips), TCP)
    assert (found.service, found.owner, found.successors) == ("default/other", "n1", ("n2",))
    assert found.moving == (
        Moving("198.18.1.2", ("default/s2",), "n3"),
        Moving("198.18.1.3", ("default/s3",), None),
    )


def test_it_is_refused_where_it_would_hurt():
    alone = [vip("198.18.1.1", "n1", ["n1"], excluded={"n2": "noLocalEndpoints"})]
    assert refused(status(vips=alone)) == (
        "no other node could take 198.18.1.1 over from n1: "
        "clients would wait until its speaker is back (n2 noLocalEndpoints)"
    )
    silent = [vip("198.18.1.1", "n1", ["n1", "n2"]) | {"announcing": False}]
    assert refused(status(vips=silent)).startswith("n1 owns 198.18.1.1, but does not announce it")
    stale = {"loaded": True, "stale": True, "error": "no such field", "pools": ["lan"]}
    assert refused(status(config=stale)).endswith(
        "good configuration: correct the error first (no such field)"
    )
    assert "could not start again" in refused(status(api={"connected": False, "error": "timed out"}))


def test_a_node_that_is_broken_by_hand_need_not_start_its_speaker_anew():
    stale = {"loaded": True, "stale": True, "error": "no such field", "pools": ["lan"]}
    assert target(service(), "198.18.1.1", status(config=stale), TCP, by_hand=True).owner == "n1"


def test_an_address_without_an_owner_cannot_be_drilled():
    nobody = status(vips=[vip("198.18.1.1", None, [])])
    with pytest.raises(
        DrillError, match="nobody announces default/s1: `vipring explain default/s1` says why"
    ):
        owned("default/s1", nobody)
    assert owned("default/other", status()).address == "198.18.1.1"


def test_the_port_to_ask():
    udp = ServicePort(7, "UDP")
    tcp = ServicePort(80, "TCP")
    dns = ServicePort(53, "UDP")
    assert drill_port(service(udp, tcp), None) == DrillPort(80, "TCP")
    assert drill_port(service(udp, dns), None) == DrillPort(53, "UDP", DNS_QUERY)
    assert drill_port(service(tcp, udp), b"hello") == DrillPort(7, "UDP", b"hello")
    with pytest.raises(DrillError, match="give --udp-question"):
        drill_port(service(udp), None)
    with pytest.raises(DrillError, match="has no UDP port"):
        drill_port(service(tcp), b"hello")


def test_a_url_may_choose_one_of_two_addresses():
    seen = status(vips=[vip("198.18.1.2", "n1", ["n1"]), vip("2001:2::2", "n2", ["n2"])])
    chosen = [owned("default/s2", seen, host).address for host in (None, "shop.test", "2001:2::2")]
    assert chosen == ["198.18.1.2", "198.18.1.2", "2001:2::2"]
