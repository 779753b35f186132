"""The rules that recognise a TCP packet or an ICMP error whose connection this node does not have.

Usually conntrack has no entry for such a packet. But an old entry can match a later connection that has the same ports
and belongs to another node. A closed connection's entry stays for two minutes. A "stale" entry still looks open,
because its connection was reset while this node was unreachable.

Conntrack treats a packet that does not fit the old entry as invalid, or ignores it. It does the same to a stray packet
of an open connection. So such a packet is relayed with a tag, which keeps other nodes from answering it with a reset.

Limits:

* Pods see the urgent pointer of a relayed packet, without the flag URG. Only Linux was tried as the receiver.
* A closed entry looks renewed for 0.25 s whenever it counts down past a shorter timeout. A connection whose
  first packet on that node arrives just then may be reset. A first packet that is a reset is always lost.
* Each of MISMATCH_SETS holds 16,384 connections. For further ones, that risk applies to every packet, not only
  the first.
* A dead node's connection hangs if another node has a closed entry with its ports, unless one of its packets was
  relayed during the grace period. That does not happen to idle connections, or to those that reach a dead Pod through
  a living node. Where the relay cannot work, such an entry can also make a moved connection hang.
* A Pod's own TIME_WAIT has the same effect under policy Local. Under Cluster it does if SNAT happens to pick that
  port, which is possible once the relay has deleted the closed entry.
* With more than 8 nodes, a closed entry can still catch a spread connection whose node is late in the bucket's
  group. So can a stale entry. A conntrack timeout policy then loses packets.
* A stale entry also looks renewed for 10 ms after each packet from its Pod. The client retransmits what is lost then.
"""

from collections.abc import Mapping
from itertools import pairwise
from typing import Final, NamedTuple, Self

from announcer.relay.ruleset.ttl import BUCKET_SEARCH
from announcer.relay.ruleset.words import Words

TAGS: Final = range(0x8000, 0x10000)
"""The TCP urgent pointer values that tag a relayed packet, so that no node answers it with a reset.

TCP ignores the field without the flag URG. Each node has an identifying number, and its tag is that number with the
highest bit set. A value without that bit prevents no reset. It just records at which node the packet began to visit
its relay group.
"""
MISMATCH_SETS: Final = ("invalid_packets", "ignored_packets")
"""The nftables sets that record the addresses and ports of packets that conntrack found invalid or ignored."""
_TAGGABLE: Final = "tcp flags & (syn | urg) == 0"
TAGGED: Final = f"{_TAGGABLE} tcp urgptr >= {TAGS.start:#x}"
IN_SEARCH: Final = f"{_TAGGABLE} tcp urgptr != 0"
"""The nft match for a TCP packet that has the number or the tag of the node where its search began."""
_RETURNED_TTL: Final = (BUCKET_SEARCH.top + BUCKET_SEARCH.floor) // 2
"""The TTL below which a relayed packet that returns to this node is taken to have visited its whole relay group.

That holds for groups of up to 8 nodes. The return alone is no proof, because a packet can pass a node twice.
"""
_JUST_NOW_MS: Final = 250
_ONE_TICK_MS: Final = 11
"""An open connection's entry counts as just renewed for this long. It must exceed the longest kernel tick, 10 ms.

It must also be short. A Pod's old socket renews a stale entry with each retransmission, and the client's packets are
lost during this time. With a higher value, the client's retransmissions could all fall into it.
"""
_MAX_EXPIRATION_S: Final = 2**32 // 1000
"""The longest timeout that a rule can compare. `ct expiration` has 32 bits, and counts milliseconds."""


class Timeouts(NamedTuple):
    """Conntrack's TCP timeouts in seconds.

    `closed` is the longer of those for the states TIME_WAIT and CLOSE. `shorter` has the timeouts below `closed`,
    and `longer` those above it, both in ascending order.
    """

    closed: int = 0
    shorter: tuple[int, ...] = ()
    longer: tuple[int, ...] = ()

    @classmethod
    def of(cls, states: Mapping[str, int]) -> Self:
        """Build an instance from the timeout of each TCP state, named as in the sysctls nf_conntrack_tcp_timeout_*."""
        closed = max(states.get("time_wait", 0), states.get("close", 0))
        ascending = sorted(set(states.values()))
        shorter = tuple(each for each in ascending if 0 < each < closed)
        return cls(closed, shorter, tuple(each for each in ascending if closed < each <= _MAX_EXPIRATION_S))


def accept_known(timeouts: Timeouts, unless_open: str = "") -> str:
    """The nft rules that accept the packets of connections that this node's conntrack knows.

    The first two rules accept open connections: their entry has seen a reply, and the packet has renewed it to a
    timeout that is at least a closed connection's. A reply is required because kube-proxy may have created the entry by
    sending another node's connection to an unreachable Pod. `unless_open` is an extra rule, inserted after those.

    The first rule is only a fast path for an exact match. The second also accepts an entry renewed a clock tick ago. It
    does so by excluding the ranges between the timeouts. Testing for each timeout in turn could miss an open
    connection, because a reply on another CPU can change the entry's timeout between two comparisons.
    """
    of_open = timeouts.closed, *timeouts.longer
    exactly = ", ".join(f"{each}s" for each in of_open)
    # Start each range a full second above the lower timeout. `nft list` prints ranges in whole seconds, so a saved and
    # restored ruleset would otherwise exclude that timeout itself.
    not_between = "".join(
        f" ct expiration != {lower + 1}s-{_renewed(upper, _ONE_TICK_MS)}"
        for lower, upper in pairwise(of_open)
        if lower + 1 < upper - 1
    )
    return f"""
        # An open connection: it has had a reply, and this packet has renewed its entry to one of the long timeouts.
        ct status seen-reply ct expiration {{ {exactly} }} accept
        # The same after a clock tick. A time between two timeouts shows that conntrack has ignored the packet.
        ct status seen-reply ct expiration >= {_renewed(timeouts.closed)}{not_between} accept
        {unless_open}
        ct status confirmed jump expiring"""


def relay_others(words: Words, chain: str, *, leave_ends: bool = False) -> str:
    """The nft rules that send non-SYN TCP packets and ICMP errors of unknown connections to `chain`.

    A TCP packet that conntrack found invalid or ignored is first tagged, so that no node answers it with a reset.
    `leave_ends` skips that for an invalid FIN or RST, which conntrack never takes for a new connection.

    SYNs must traverse these rules too, which remove an earlier connection with the same ports from MISMATCH_SETS.
    """
    connection = _connection(words)
    ends = f"\ntcp flags & (fin | rst) != 0 {_TAGGABLE} ct state invalid goto {chain}" * leave_ends
    return f"""
        # A SYN begins another connection with these ports.
        tcp flags & syn != 0 delete @invalid_packets {{ {connection} }} delete @ignored_packets {{ {connection} }}{ends}
        {_TAGGABLE} ct state invalid,established jump set_tag
        tcp flags & syn == 0 ct state != untracked goto {chain}
        {words.icmp} type {words.errors} ct state invalid goto {chain}"""


def tag_untagged(tag: int) -> str:
    """The nft rule fragment that writes `tag` into a packet's urgent pointer, unless it already has a node's tag."""
    return f"{_TAGGABLE} tcp urgptr < {TAGS.start:#x} tcp urgptr set {tag:#x}"


def begin_search(tag: int) -> str:
    """The nft rule fragment that marks a TCP packet, so that this node recognises it if it is relayed back here.

    It writes this node's number (`tag` without its highest bit) into the urgent pointer, if that field is still 0.
    """
    return f"{_TAGGABLE} tcp urgptr 0 tcp urgptr set {tag - TAGS.start:#x}"


def has_returned(tag: int) -> str:
    """The nft match for a relayed packet that has come back: its urgent pointer has this node's number or tag.

    It must precede the rules that write those values.
    """
    return f"tcp urgptr & {TAGS.start - 1:#x} == {tag - TAGS.start:#x} {_TAGGABLE}"


def text(words: Words, timeouts: Timeouts, tag: int) -> str:
    """The nft sets and chains that detect a packet that matches the conntrack entry of an earlier connection.

    Such a packet gets this node's marker `tag`, so that no node answers it with a reset when it is relayed.

    A packet of the entry's own connection restarts the entry's timer, so the rules compare the remaining time with
    `timeouts`. That test can pass wrongly: any RST restarts the timer, and an old entry counts down through the
    shorter timeouts. So two sets remember connections that have failed it, until a SYN reuses their ports. A failure
    against an open connection's entry is not remembered, because that packet is usually just a late duplicate.

    The test can also fail wrongly, if the entry has custom timeouts. So a tagged packet is accepted when it comes back
    because no other node has taken it.
    """
    connection = _connection(words)
    end = f"{words.address} . inet_service"
    kind = f"type {end} . {end}; size 16384; flags dynamic, timeout; timeout 2m;"
    renewed = "\n".join(f"ct expiration {_renewed(each)}-{each}s accept" for each in timeouts.shorter)
    return f"""
    # The connections of which a packet did not fit the entry of conntrack.
    set invalid_packets {{ {kind} }}
    set ignored_packets {{ {kind} }}
    # The entry expires soon, or was not renewed. Accepts a packet that belongs to it, and returns for one that may not.
    chain expiring {{
        meta l4proto != tcp accept
        tcp flags & (syn | urg) != 0 accept
        # This node has tagged it, and no other has taken it.
        tcp urgptr {tag:#x} {words.ttl} < {_RETURNED_TTL} accept
        {connection} @ignored_packets return
        tcp flags & rst != 0 {connection} @invalid_packets return
        # Conntrack has just renewed the entry to one of its timeouts, so the packet fits.
        {renewed}
    }}
    # Tags a packet in its urgent pointer, which means nothing without the flag URG.
    chain set_tag {{
        {tag_untagged(tag)}
        tcp flags & (fin | rst) != 0 return
        ct state invalid update @invalid_packets {{ {connection} }}
        ct state established ct expiration <= {timeouts.closed}s update @ignored_packets {{ {connection} }}
    }}"""


def _connection(words: Words) -> str:
    return f"{words.ip} saddr . tcp sport . {words.ip} daddr . tcp dport"


def _renewed(seconds: int, within_ms: int = _JUST_NOW_MS) -> str:
    whole, rest = divmod(max(1000 * seconds - within_ms, 0), 1000)
    return f"{whole}s{rest}ms"
