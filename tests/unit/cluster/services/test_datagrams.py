"""Which UDP ports of a Service carry datagrams that stand alone."""

import pytest

from cluster.annotations import SINGLE_DATAGRAMS, bad_values
from cluster.objects import ObjectMeta, Service, ServicePort, ServiceSpec
from cluster.services.datagrams import single_datagram_ports
from cluster.services.slim import slim_service

PORTS = [*(ServicePort(each, "UDP") for each in (53, 123, 443, 514, 1812)), ServicePort(5353, "TCP")]
USUAL = {53, 123, 514}


def ports_with(annotations):
    service = Service(ObjectMeta(annotations=annotations), ServiceSpec(type="LoadBalancer", ports=PORTS))
    return single_datagram_ports(slim_service(service, allocating=False))


def test_dns_ntp_and_syslog_need_no_annotation():
    assert ports_with({}) == USUAL


@pytest.mark.parametrize(("value", "expected"), [("1812, 5353,9", {*USUAL, 1812}), (" None", set())])
def test_the_annotation_adds_udp_ports_of_the_service_or_removes_all(value, expected):
    assert ports_with({SINGLE_DATAGRAMS: value}) == expected
    assert not list(bad_values("Service", {SINGLE_DATAGRAMS: value}))


@pytest.mark.parametrize(
    "value", ["", "radius", "1812,", "1812,0", "1812,65536", "none,1812", "1812," * 205 + "9"]
)
def test_a_bad_value_is_named_and_ignored(value):
    assert ports_with({SINGLE_DATAGRAMS: value}) == USUAL
    (line,) = bad_values("Service", {SINGLE_DATAGRAMS: value})
    assert SINGLE_DATAGRAMS in line
