"""How the relay's lab reads kube-proxy's rules."""

import pytest

from chaos.relay.site import _DNAT


@pytest.mark.parametrize(
    ("address", "rule"),
    [
        ("198.19.65.9", "-j DNAT --to-destination {}:{}"),
        ("2001:2::9", "-j DNAT --to-destination [{}]:{}"),
        ("2001:2::9", "dnat to [{}]:{}"),
        ("2001:2::9", "map {{ 0 : {} . {}, "),
    ],
)
def test_a_pod_is_found_once_although_its_address_ends_like_the_port(address, rule):
    assert _DNAT.findall("\n".join(rule.format(address, port) for port in (7, 9, 90))) == [address]
