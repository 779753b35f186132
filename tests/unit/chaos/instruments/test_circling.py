"""Packets that nodes pass to each other until their hop limit is used up."""

from chaos.instruments import circling


def test_the_counter_is_found_in_the_kernels_table() -> None:
    table = (
        "Ip6InReceives                   \t9104\n"
        "Ip6InHdrErrors                  \t12\n"
        "Ip6InTooBigErrors               \t3\n"
    )
    assert circling.errors_in(table) == 12
    assert circling.errors_in("cat: /proc/net/snmp6: No such file or directory\n") == 0


def test_a_node_that_was_off_counts_from_zero() -> None:
    assert circling.between({"n1": 10, "n2": 5, "n3": 7}, {"n1": 14, "n2": 2, "n3": 7}) == 6
    assert circling.between({}, {}) == 0
