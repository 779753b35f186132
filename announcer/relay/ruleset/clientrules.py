"""The rules by which a neighbour's kernel lists this node's clients, so that they can be reset after its death. Pure.

When a connection begins and when it ends, this node sends a *note* to the address's next hop. That is a copy of the SYN-ACK,
FIN or reset, with its addresses and sequence numbers, so a stateful firewall takes it for a retransmission.
Its urgent pointer has this node's number. Its TTL is 1, so a neighbour without these rules does not forward it.
docs/decisions/090-client-lists.md has the reasons.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from announcer.relay.messages import FULL_LIST_SIZE
from announcer.relay.ruleset import resetrules
from announcer.relay.ruleset.unknown import TAGS
from announcer.relay.ruleset.words import FROM_SEGMENT, Words

MAP: Final = "client_lists"
ENTRY_CHAIN: Final = "before_conntrack"
"""It exists only beside a list."""
REFRESH_S: Final = 600
"""The interval at which a node's process repeats the notes of its open connections. Each time it reads the conntrack table."""
TIMEOUT_S: Final = 1500
"""A connection is forgotten so long after its latest note. Derived: it must outlast one lost refresh."""
PREFIX: Final = "clients_"
_REPEATED: Final = "repeated_notes"
_FEW_REPEATED: Final = 256
"""The size of that set beside small lists."""
_UNNUMBERED: Final = f"{TAGS.start:#x}"
"""The urgent pointer while a packet is copied. It is the tag of the number 0, which no node has.

The notes of 0.6.0 keep it. They are addressed like the client's packets, and their acknowledgement number has a `key_prefix`.
"""


class Entries(NamedTuple):
    """The rules that lead here from the chains of announcer/relay/ruleset/rules.py."""

    errors: str = ""
    prerouting: str = ""
    output: str = ""
    postrouting: str = ""


def name(number: int) -> str:
    """The name of a list's set, chain and counter. All have one length."""
    return f"{PREFIX}{number:02}"


def numbers(chains: Iterable[bytes]) -> frozenset[int]:
    """The numbers of the lists with these names."""
    return frozenset(int(each[len(PREFIX) :]) for each in set(chains))


def sizes(lists: Collection[int], size: int) -> dict[str, int]:
    """The sets that `text` declares for these lists. Not every kernel can change a set's size."""
    return {_REPEATED: size if size == FULL_LIST_SIZE else _FEW_REPEATED} | dict.fromkeys(
        map(name, lists), size
    )


def key_prefix(node: int) -> bytes:
    """What the keys of a node's connections begin with. The client and the server follow, each with its padded port.

    It reads the same in either byte order, so it does not matter whether libnftables converts it.
    """
    return node.to_bytes(2, "big") + node.to_bytes(2, "little")


def entries(words: Words, tag: int) -> Entries:
    """The server's packets count, because they show that a Pod has accepted the connection, or has ended it.

    `tag` is this node's. Only the copy passes the output hook, so it is changed there.
    """
    ip = words.ip
    return Entries(
        errors="# A neighbour without these rules complains of a note's TTL. The Pod would abort the handshake for that.\n"
        f"{words.icmp} type time-exceeded {words.quoted_note} drop",
        prerouting=f"tcp flags & (rst | urg) == rst tcp urgptr < {_UNNUMBERED} ct status confirmed "
        f"iifname . {ip} daddr @iif_addresses meta pkttype @live jump copy_reset",
        output=f"{words.protocol} tcp tcp urgptr {_UNNUMBERED} ct state untracked {words.ttl} set 1 tcp urgptr set {tag - TAGS.start:#x} accept",
        postrouting=f"{words.protocol} tcp tcp flags & (syn | fin | rst) != 0 tcp urgptr 0 {ip} saddr @service_addresses goto copy_reply",
    )


def text(words: Words, lists: Collection[int], size: int) -> str:
    """The sets and chains. `lists` has the numbers of the lists, each with room for `size` connections."""
    ip, ttl = words.ip, words.ttl
    entry = f"""
    # Before conntrack (-200), which would call a note invalid.
    chain {ENTRY_CHAIN} {{
        type filter hook prerouting priority -455;
        {ttl} 1 tcp urgptr != 0 {FROM_SEGMENT} goto take_note
    }}"""
    return f"""
    # A SYN-ACK, FIN or reset on its way to a client.
    chain copy_reply {{
        # A Pod's answer to a stray packet ends no listed connection, and a flood must not cost more.
        tcp flags & syn == 0 ct status & assured == 0 return
        ct direction reply meta pkttype @live tcp urgptr set {_UNNUMBERED} dup to oifname . {ip} saddr map @iif_next_hops
        tcp urgptr set 0
    }}
    # A client's reset, which the server does not answer.
    chain copy_reset {{
        tcp urgptr set {_UNNUMBERED}
        dup to iifname . {ip} daddr map @iif_next_hops
        tcp urgptr set 0
    }}{entry if lists else ""}
    # The connections whose SYN-ACK was retransmitted. The timeout outlasts the longest gap between two.
    {_set(words, _REPEATED, sizes(lists, size)[_REPEATED], "20s")}
    # The sender's number goes into the acknowledgement number, once in each byte order.
    # The mark gives it a type that a set's key can have.
    chain take_note {{
        {ip} saddr != @service_addresses {ip} daddr != @service_addresses accept
        tcp urgptr != {_UNNUMBERED} @th,64,16 set @th,144,16 @th,80,16 set @th,144,16 @th,80,16 set @th,72,16
        meta mark set tcp ackseq
        {ip} saddr vmap @{MAP}
        {ip} daddr vmap @{MAP}
        drop
    }}{"".join(_list(words, name(each), size) for each in sorted(lists))}
    """


def _set(words: Words, set_name: str, size: int, timeout: str) -> str:
    """Without an explicit size, the kernel allows FULL_LIST_SIZE elements, and does not allocate their table at once."""
    end = f"{words.address} . inet_service"
    limit = "" if size == FULL_LIST_SIZE else f" size {size};"
    return (
        f"set {set_name} {{ type mark . {end} . {end};{limit} flags dynamic, timeout; timeout {timeout}; }}"
    )


def _list(words: Words, list_name: str, size: int) -> str:
    """The set's own timeout is that of 0.6.0, which refreshes nothing after a rollback. These rules give theirs."""
    source, destination = f"{words.ip} saddr . tcp sport", f"{words.ip} daddr . tcp dport"
    key, of_client = f"meta mark . {destination} . {source}", f"meta mark . {source} . {destination}"
    return f"""
    # The open connections that other nodes carry for one namespace, and the notes for which there was no room.
    {_set(words, list_name, size, "1d")}
    counter {list_name} {{ }}
    # A SYN-ACK adds its connection, and a FIN or reset from either side removes it.
    chain {list_name} {{
        tcp flags & syn == 0 delete @{list_name} {{ {key} }} delete @{list_name} {{ {of_client} }} drop
        tcp urgptr {_UNNUMBERED} update @{list_name} {{ {of_client} timeout {TIMEOUT_S}s }} drop
        tcp urgptr {_UNNUMBERED} counter name {list_name} drop
        # After a third SYN-ACK, the client has most likely abandoned the handshake. No FIN would remove it.
        {resetrules.NOT_FROM_PROCESS} {key} @{_REPEATED} update @{_REPEATED} {{ {key} }} delete @{list_name} {{ {key} }} drop
        {resetrules.NOT_FROM_PROCESS} {key} @{list_name} update @{_REPEATED} {{ {key} }}
        update @{list_name} {{ {key} timeout {TIMEOUT_S}s }} drop
        counter name {list_name} drop
    }}"""
