from announcer.netlink import attribute
from announcer.relay.kernel.conntrack import is_established
from announcer.relay.kernel.netlink import NESTED

PROTOCOL_INFO = 4


def tcp_state(state):
    return {PROTOCOL_INFO: attribute(1 | NESTED, attribute(1, bytes([state])))}


def test_only_established_entries_count_and_an_offloaded_one_has_no_state():
    assert is_established(tcp_state(3))
    assert not is_established(tcp_state(7))
    assert is_established({})
