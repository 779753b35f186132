"""The rules by which a neighbour's kernel lists this node's clients, so that they can be reset after its death. Pure.

When a connection begins and when it ends, this node sends a *note* to the address's next hop. That is a copy of the SYN-ACK,
FIN or reset, addressed like a packet of the client. Its TTL is 1, so a neighbour without these rules does not forward it.
docs/decisions/090-client-lists.md has the reasons.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from announcer.relay.ruleset.unknown import TAGS
from announcer.relay.ruleset.words import FROM_SEGMENT, Words

MAP: Final = "client_lists"
TIMEOUT: Final = "1d"
"""A connection is forgotten so long after it began. With a higher value, those whose end was missed fill a list for longer."""
_PREFIX: Final = "clients_"
_NOTE: Final = f"{TAGS.start:#x}"
"""The urgent pointer of a note. It is the tag of the number 0, which no node has."""


class Entries(NamedTuple):
    """The rules that lead here from the chains of announcer/relay/ruleset/rules.py."""

    prerouting: str = ""
    output: str = ""
    postrouting: str = ""


def name(number: int) -> str:
    """The name of a list's set and chain. All have one length."""
    return f"{_PREFIX}{number:02}"


def numbers(chains: Iterable[bytes]) -> frozenset[int]:
    """The numbers of the lists with these names."""
    return frozenset(int(each[len(_PREFIX) :]) for each in set(chains))


def key_prefix(node: int) -> bytes:
    """What the keys of a node's connections begin with. The client and the server follow, each with its padded port.

    It reads the same in either byte order, so it does not matter whether libnftables converts it.
    """
    return node.to_bytes(2, "big") + node.to_bytes(2, "little")


def entries(words: Words, tag: int) -> Entries:
    """The server's packets count, because they show that a Pod has accepted the connection, or has ended it.

    `tag` is this node's. Only the copy passes the output hook, so it is changed there.
    """
    relayed = "@iif_addresses meta pkttype @live"
    return Entries(
        prerouting=f"tcp flags & (rst | urg) == rst tcp urgptr < {_NOTE} ct status confirmed iifname . {words.ip} daddr {relayed} jump copy_reset",
        output=f"ct state untracked tcp urgptr {_NOTE} {words.ttl} set 1 tcp ackseq set 0x{key_prefix(tag - TAGS.start).hex()}",
        postrouting="tcp flags & (syn | fin | rst) != 0 tcp urgptr 0 ct direction reply "
        f"oifname . {words.ip} saddr {relayed} goto copy_reply",
    )


def text(words: Words, lists: Collection[int]) -> str:
    """The sets and chains. `lists` has the numbers of the lists. Without any, notes are dropped."""
    ip, ttl = words.ip, words.ttl
    client = f"ct original {ip} saddr", "ct original proto-src"
    server = f"ct original {ip} daddr", "ct original proto-dst"

    def addressed(source: tuple[str, str], destination: tuple[str, str]) -> str:
        addresses = f"{ip} saddr set {source[0]} {ip} daddr set {destination[0]}"
        return f"meta l4proto tcp {addresses} tcp sport set {source[1]} tcp dport set {destination[1]}"

    return f"""
    # A SYN-ACK, FIN or reset on its way to a client. The copy is addressed like a packet of that client.
    chain copy_reply {{
        # A Pod's answer to a stray packet ends no listed connection, and a flood must not cost more.
        tcp flags & syn == 0 ct status & assured == 0 return
        {addressed(client, server)} tcp urgptr set {_NOTE}
        dup to oifname . {ip} daddr map @iif_next_hops
        {addressed(server, client)} tcp urgptr set 0
    }}
    # A client's reset, which the server does not answer.
    chain copy_reset {{
        tcp urgptr set {_NOTE}
        dup to iifname . {ip} daddr map @iif_next_hops
        tcp urgptr set 0
    }}
    # Before conntrack (-200), which need not see another node's notes.
    chain before_conntrack {{
        type filter hook prerouting priority -455;
        {ttl} 1 tcp urgptr {_NOTE} {FROM_SEGMENT} goto take_note
    }}
    # The connections whose SYN-ACK was retransmitted. The timeout outlasts the longest gap between two.
    set repeated_notes {{ type {_key_type(words)}; flags dynamic, timeout; timeout 20s; }}
    # The acknowledgement number names the sender. The mark gives it a type that a set's key can have.
    chain take_note {{
        meta mark set tcp ackseq
        {ip} daddr vmap @{MAP}
        drop
    }}{"".join(_list(words, name(each)) for each in sorted(lists))}
    """


def _key_type(words: Words) -> str:
    return f"mark . {words.address} . inet_service . {words.address} . inet_service"


def _list(words: Words, list_name: str) -> str:
    """The kernel gives the set room for 65,535 elements. With an explicit size, it would allocate their table at once."""
    key = f"meta mark . {words.ip} saddr . tcp sport . {words.ip} daddr . tcp dport"
    return f"""
    # The open connections that other nodes carry for one namespace.
    set {list_name} {{ type {_key_type(words)}; flags dynamic, timeout; timeout {TIMEOUT}; }}
    # A SYN-ACK adds its connection, and a FIN or reset removes it.
    chain {list_name} {{
        tcp flags & syn == 0 delete @{list_name} {{ {key} }} return
        # After a third SYN-ACK, the client has most likely abandoned the handshake. No FIN would remove it.
        {key} @repeated_notes update @repeated_notes {{ {key} }} delete @{list_name} {{ {key} }} return
        {key} @{list_name} update @repeated_notes {{ {key} }}
        update @{list_name} {{ {key} }}
    }}"""
