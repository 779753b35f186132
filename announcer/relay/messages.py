"""The commands that the speaker sends to the relay's process, and the events that it gets back.

Commands hold packed addresses and numbers only, so no text from a user can reach the rules.
Entries take effect together at the next Commit. An entry with `present=False` removes the entry with the same key.
"""

from enum import StrEnum
from typing import Annotated, Final, NamedTuple, TypeAlias

Packed: TypeAlias = Annotated[bytes, (4, 16)]
"""An IPv4 or IPv6 address. All addresses of one entry have the same IP version."""
Scope: TypeAlias = Annotated[bytes, (0, 4, 16)]
"""The ServiceAddress for which a command about an endpoint holds. Empty means all of them.

The speaker always gives one, because an EndpointSlice may list any address, also that of another namespace's Pod.
"""
InterfaceIndex: TypeAlias = Annotated[int, range(1, 2**31)]
Version: TypeAlias = Annotated[int, (4, 6)]
Port: TypeAlias = Annotated[int, range(2**16)]
Death: TypeAlias = Annotated[int, range(1, 2**63)]
"""The number that the speaker has given to one verdict on a node."""

BUCKETS: Final = 4096
MAX_MAPS: Final = 64
"""The most BucketMaps of one IP version."""
HOP_BITS: Final = 10
"""The size of a NeighbourNumber."""
CLIENT_LISTS: Final = 64
"""The most client lists of one IP version."""
FULL_LIST_SIZE: Final = 65_535
"""The most connections of one client list."""
NODE_NUMBERS: Final = range(1, 0x8000)
"""Each node has one of these in the whole cluster. A packet carries that of the node at which its search began."""


class Segment(NamedTuple):
    """Packets that arrive on this interface may be relayed, and proofs are answered there. Key: all fields."""

    interface: InterfaceIndex
    address: Packed
    """This node's address on the segment."""
    present: bool = True


class ServiceAddress(NamedTuple):
    """An address of a Service, with or without a next hop. Only its connections are counted, deleted or reset."""

    address: Packed
    present: bool = True


class NextHop(NamedTuple):
    """Packets for `address` that arrive on `interface` are relayed to the neighbour `via`. Key: interface, address."""

    interface: InterfaceIndex
    address: Packed
    via: Packed
    """In a removal, any address of the same IP version."""
    large: bool = False
    """Whether the relay group may have more than `ttl.SMALL_GROUP` members."""
    present: bool = True


class Avoided(NamedTuple):
    """A TCP SYN to `address` is relayed if kube-proxy picks `endpoint`, and there is a next hop. Key: both."""

    endpoint: Packed
    present: bool = True
    address: Scope = b""


class SingleDatagrams(NamedTuple):
    """A UDP datagram to this port is relayed like a SYN if kube-proxy picks an Avoided endpoint. Key: both."""

    address: Packed
    port: Port
    present: bool = True


class Dropped(NamedTuple):
    """The first packet of a flow to `address` is dropped if kube-proxy picks `endpoint`, unless it is relayed."""

    address: Packed
    endpoint: Packed
    present: bool = True


class Rejected(NamedTuple):
    """A TCP packet of an unknown connection to `address` gets a reset if kube-proxy picks `endpoint`. Key: both."""

    endpoint: Packed
    present: bool = True
    address: Scope = b""


class InGrace(NamedTuple):
    """A silent node may have connections to this address. So TCP packets of unknown ones are dropped, and cause no reset."""

    address: Packed
    present: bool = True


class ClientList(NamedTuple):
    """Other nodes' TCP connections to `address` are noted in the list with this number. Key: address.

    While there is any such entry, this node also tells each address's next hop of its own connections.
    """

    address: Packed
    number: Annotated[int, range(CLIENT_LISTS)]
    present: bool = True


class ClientListSize(NamedTuple):
    """Each client list has room for so many connections, from the next Commit on. Until then, the lists keep their size."""

    size: Annotated[int, range(1, FULL_LIST_SIZE + 1)]


class Origin(NamedTuple):
    """A search that began at the proven neighbour with this number returns to `via`. Key: IP version, number."""

    number: Annotated[int, NODE_NUMBERS]
    via: Packed
    present: bool = True


class OwnNumber(NamedTuple):
    """This node's number, from the next Commit on. It is part of the rules, so a change writes them again."""

    number: Annotated[int, NODE_NUMBERS]


class SpreadAddress(NamedTuple):
    """Connections to `address` that arrive on `interface` are spread by a BucketMap. Key: interface, address."""

    interface: InterfaceIndex
    address: Packed
    number: Annotated[int, range(MAX_MAPS + 1)] = 0
    """That of the map. With 0 there is none, and only `without_endpoint` has an effect."""
    by_client: bool = False
    """The hash leaves out the client's port."""
    without_endpoint: bool = False
    """This node's kube-proxy would drop a new connection, so it is always passed on."""
    lingering: bool = False
    """New connections are no longer spread, but open ones are still searched."""
    awaiting_map: bool = False
    """The map is being computed. Packets of unknown connections are dropped meanwhile, instead of causing a reset."""
    present: bool = True


class OtherPort(NamedTuple):
    """New connections to this port of a SpreadAddress are not spread. Key: all fields."""

    address: Packed
    protocol: Annotated[int, range(256)]
    port: Port
    present: bool = True


class ServicePort(NamedTuple):
    """A port of any Service of a SpreadAddress. Key: all fields."""

    address: Packed
    protocol: Annotated[int, range(256)]
    port: Port
    present: bool = True


class PortsListed(NamedTuple):
    """New connections to this SpreadAddress are spread only if they have a ServicePort."""

    address: Packed
    present: bool = True


class BucketMap(NamedTuple):
    """This node's hops for each bucket. Key: version, number."""

    version: Version
    number: Annotated[int, range(1, MAX_MAPS + 1)]
    hops: Annotated[bytes, (0, 4 * BUCKETS)] = b""
    """32 bits for each bucket, in the host's order: the numbers of three neighbours, or 0. Empty in a removal.

    From the lowest bits on they are the hop to the target, the first hop from there, and the hop round the group.
    """


class NeighbourNumber(NamedTuple):
    """A proven neighbour as BucketMaps name it. Key: IP version, number."""

    number: Annotated[int, range(1, 2**HOP_BITS)]
    via: Packed
    present: bool = True


class Commit(NamedTuple):
    """Apply the entries since the last Commit in one transaction. The answer is Applied.

    With `replace` they are the whole state. Until the first such Commit, entries are ignored, an earlier
    speaker's stay in the kernel, and only the rules are written.
    """

    serial: int
    replace: bool = False


class Remove(NamedTuple):
    """Delete the tables and forget all entries. Nothing is written again before a Commit. The answer is Applied."""

    serial: int


class DeleteFlows(NamedTuple):
    """Delete unreplied TCP entries of conntrack from `address` to `endpoint`. Send it after the Commit.

    Commands that are sent together share one pass over the conntrack table. The answer is FlowsDeleted.
    """

    endpoint: Packed
    udp: bool = False
    """Delete all such UDP entries too."""
    tcp: bool = False
    """Delete the other TCP entries too. Established connections are reset first, as by ResetConnections."""
    unreplied_udp: bool = False
    """Delete at least the UDP entries that have seen no reply."""
    address: Scope = b""

    def merged(self, other: "DeleteFlows") -> "DeleteFlows":
        """One command that deletes what both do. They must have the same address and endpoint."""
        unreplied_udp = self.unreplied_udp or other.unreplied_udp
        return self._replace(
            udp=self.udp or other.udp, tcp=self.tcp or other.tcp, unreplied_udp=unreplied_udp
        )


class DeleteClosed(NamedTuple):
    """Delete the entries of closed or unanswered TCP connections that a later connection's packets have met. The answer is FlowsDeleted."""

    serial: int = 0


class ListConnections(NamedTuple):
    """Remember the TCP connections that are open now. ResetConnections for this death hits no others."""

    death: Death


class ResetConnections(NamedTuple):
    """Reset the listed connections that lead to an endpoint, whichever address their clients chose.

    The answers are ConnectionsReset, if there are such connections.
    """

    death: Death
    endpoint: Packed
    port: Port = 0
    """0 stands for all ports."""
    except_ports: tuple[Port, ...] = ()
    """Connections from these ports are left alone."""


class RefuseConnections(NamedTuple):
    """Answer SYNs to an endpoint's own address with a reset, for a minute: announcer/relay/ruleset/synrules.py."""

    death: Death
    endpoint: Packed
    port: Port = 0
    """0 stands for all ports."""


class DeleteUnanswered(NamedTuple):
    """Delete the unreplied TCP entries for which kube-proxy has picked an endpoint. Commands share passes over the table."""

    endpoint: Packed
    port: Port = 0
    """0 stands for all ports."""


class StopResets(NamedTuple):
    """End the resets and refusals of one endpoint. Without `endpoint`, end all of this death, and forget its connections."""

    death: Death
    endpoint: Scope = b""
    port: Port = 0

    def covers(self, work: tuple[int, bytes, int]) -> bool:
        """Whether it ends the work with this death, endpoint and port."""
        return work == self if self.endpoint else work[0] == self.death


class ProbeClients(NamedTuple):
    """Send keepalive probes to the listed clients of the node with this number, and then forget them.

    The answers are ConnectionsReset with the fields of `order`. With `stop`, the probes end, and the clients stay listed.
    """

    node: Annotated[int, NODE_NUMBERS]
    stop: bool = False

    @property
    def order(self) -> tuple[int, bytes, int]:
        """The first fields of the answers. No endpoint has that address."""
        return 0, bytes(4), self.node


class ReadCounters(NamedTuple):
    """Ask for Counters. It is cheap."""

    serial: int = 0
    follow: bool = False
    """From now on, the process also sends Counters by itself, within 5 s of a change."""


class CountConnections(NamedTuple):
    """Ask for Connections. It reads the whole conntrack table."""

    serial: int = 0


Entry: TypeAlias = (
    Segment
    | ServiceAddress
    | NextHop
    | Origin
    | InGrace
    | ClientList
    | Avoided
    | SingleDatagrams
    | Dropped
    | Rejected
    | SpreadAddress
    | OtherPort
    | ServicePort
    | PortsListed
    | NeighbourNumber
)
ResetCommand: TypeAlias = (
    ListConnections | ResetConnections | RefuseConnections | DeleteUnanswered | StopResets
)
Command: TypeAlias = (
    Entry
    | BucketMap
    | OwnNumber
    | ClientListSize
    | Commit
    | Remove
    | DeleteFlows
    | DeleteClosed
    | ProbeClients
    | ReadCounters
    | CountConnections
    | ResetCommand
)


class Reason(StrEnum):
    """Why the relay, or a part of it, does not work on this node."""

    NO_NET_ADMIN = "NoNetAdmin"
    NO_LIBRARY = "NoLibnftables"
    LIBRARY_CRASHED = "LibnftablesCrashed"
    KERNEL = "KernelRefused"
    """The kernel lacks a module, or refused the rules for another reason."""
    NO_KUBE_PROXY = "NoKubeProxyRules"
    IPVS = "KubeProxyIPVS"
    """It turns off only parts. Earlier releases give it for the whole relay."""
    CILIUM = "CiliumReplacement"
    ANTREA = "AntreaProxyAll"
    CALICO = "CalicoEBPF"
    RELAY_OFF = "RelayOff"
    NO_RING = "NoRing"
    """These two are given only for the resets."""


OTHER_PROXIES: Final = frozenset({Reason.CILIUM, Reason.ANTREA, Reason.CALICO})
"""Another proxy forwards the packets, whether or not kube-proxy has rules."""
IPVS_MODE: Final = "ipvs"
"""IPVS picks a backend after the rules have seen the packet. So only the second chance works in this `proxy_mode`."""


class ResetLimit(StrEnum):
    """Why some connections to a dead node get no reset, although the rules work."""

    NO_CONNTRACK = "ConntrackUnreadable"
    """No connection that this node forwards to a dead node is found."""
    FLOWTABLE = "Flowtable"
    """An offloaded connection skips the forward hook, where its reset is made."""
    CILIUM = "CiliumDatapath"
    """The connections between Pods may have no conntrack entry."""


class Available(NamedTuple):
    """The rules of this IP version are in the kernel, so proofs can be sent. Sent at the start and after Unavailable."""

    version: Version
    proxy_mode: str
    """Which rules of kube-proxy were found: nftables, iptables-nft, iptables-legacy or ipvs."""
    cannot_spread: str = ""
    """The error, if the rules of spreading could not be loaded. Sent again when this changes."""
    tee: bool = False
    """The kernel lacks `dup`, so the rules use the xtables target TEE."""
    proxy_missing: bool = False
    """kube-proxy's rules have just gone, as when it changes its mode. The relay's stay for a while."""
    reset_limits: tuple[ResetLimit, ...] = ()


class Unavailable(NamedTuple):
    """Nothing of this IP version is relayed. The process keeps the entries, and tries again."""

    version: Version
    reason: Reason
    detail: str = ""


class Applied(NamedTuple):
    """A Commit or Remove is done, for every IP version that is available."""

    serial: int
    seconds: float


class Restored(NamedTuple):
    """Another program deleted or flushed the table, and it was written again."""

    version: Version


class FlowsDeleted(NamedTuple):
    """How many conntrack entries were deleted."""

    tcp: int
    udp: int


class ConnectionsReset(NamedTuple):
    """So many more clients have got a reset. The first fields are those of the ResetConnections, or 0 for a DeleteFlows."""

    death: int
    endpoint: Packed
    port: Port
    connections: int
    unanswered: int = 0
    """So many have got none, because they answered no probe, or the rules could not be changed."""


class Counters(NamedTuple):
    """Packets of both IP versions since the process started. The numbers never fall."""

    relayed: int = 0
    """Second chance: packets of a connection that this node does not have, handed to the next hop."""
    second_choices: int = 0
    """SYNs and single datagrams that were relayed because kube-proxy picked an avoided endpoint, or none for a spread address."""
    unknown: int = 0
    """Packets whose connection no node of the relay group had."""
    dropped: int = 0
    """First packets that were dropped because of a Dropped entry."""
    spread: int = 0
    """Packets that were handed to the target of their bucket, or passed on for lack of an endpoint."""
    held: int = 0
    """Tagged packets whose connection no node had. They were dropped, so that they cause no reset."""
    refused: int = 0
    """SYNs that got a reset because of a RefuseConnections."""


class Connections(NamedTuple):
    """The established TCP connections to any ServiceAddress that this node forwards for clients."""

    serial: int
    established: int
    """-1 if conntrack cannot be read."""


class ListUsage(NamedTuple):
    """One client list."""

    version: Version
    number: Annotated[int, range(CLIENT_LISTS)]
    clients: int
    size: int
    full: bool
    """It has no room now, or had none for a connection that may still be open."""


class ClientListUsage(NamedTuple):
    """All client lists. Sent with `ReadCounters.follow`, after a change."""

    lists: tuple[ListUsage, ...] = ()


Event: TypeAlias = (
    Available
    | Unavailable
    | Applied
    | Restored
    | FlowsDeleted
    | Counters
    | Connections
    | ConnectionsReset
    | ClientListUsage
)
