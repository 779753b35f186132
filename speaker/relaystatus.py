"""The relay's part of `GET /status`. The docstring of each field is its row in docs/reference/http.md."""

from enum import StrEnum

import msgspec


class RelayNeighbourStatus(msgspec.Struct, frozen=True):
    """The relay's probe result for one address of another Node."""

    node: str
    """The other node."""
    address: str
    """The probed address."""
    state: str
    """`probing`, `proven` (relaying works), `alive` (it replies, but relaying is unverified) or `silent`."""
    interface: str = ""
    """The interface that leads to it. Empty if the address is behind a router."""
    watched: bool | None = None
    """True for a node outside the ring whose silence would make the relay avoid its Pods. Null if unknown."""


class RelayAddressStatus(msgspec.Struct, frozen=True):
    """The relay's state for one Service address."""

    address: str
    """The IP address."""
    groups: dict[str, tuple[str, ...]] = {}
    """Its relay group on each interface."""
    avoided: dict[str, str] = {}
    """The node of each endpoint that gets no new connections."""
    shares: dict[str, dict[str, float]] = {}
    """Each node's fraction of new connections, for each interface on which this node spreads the address."""
    not_spread: str = ""
    """Why spreading is requested but inactive."""
    by_way_of: dict[str, str] = {}
    """Maps each secondary network's interface in `groups` to the interface over which its packets are relayed."""


class RelayPart(StrEnum):
    """The relay's features: connection relaying (SECOND_CHANCE), Pod avoidance (SECOND_CHOICE) and spreading.

    docs/reference/relay.md describes them.
    """

    SECOND_CHANCE = "secondChance"
    SECOND_CHOICE = "secondChoice"
    SPREADING = "spreading"


class RelayPartStatus(msgspec.Struct, frozen=True):
    """Whether one feature of the relay works."""

    on: bool
    """Whether it works."""
    reason: str = ""
    """Why it does not."""
    reason_code: str = ""
    """The code of `reason`."""


class ClientListStatus(msgspec.Struct, frozen=True):
    """The fill level of an nftables set that records other nodes' clients, to reset them after a node failure."""

    namespaces: tuple[str, ...]
    """The namespaces whose connections the list records."""
    version: int
    """Its IP version."""
    clients: int
    """The number of its entries."""
    size: int
    """The number of entries that it has room for."""
    full: bool = False
    """True if it is [full](trouble.md#clientlistfull), or was for a client that may still be connected."""


class BudgetReason(StrEnum):
    """Why the nftables sets that record other nodes' clients are limited to a small total size.

    Both reasons apply only if kube-proxy runs in nftables mode.
    """

    SLOW_VERSION = "KubeProxyReadsLists"
    UNKNOWN_VERSION = "KubeProxyVersionUnknown"


class RelayStatus(msgspec.Struct, frozen=True):
    """The relay's section of /status."""

    mode: str
    """The value of `--relay`."""
    state: str
    """`active`, `starting`, `off` or `unavailable`."""
    reason: str = ""
    """Why the relay is unavailable."""
    pid: int = 0
    """The id of the relay's process, or 0 without one."""
    neighbours: tuple[RelayNeighbourStatus, ...] = ()
    """The addresses of other nodes that the relay [probes](../internals/relay.md#large-clusters)."""
    addresses: tuple[RelayAddressStatus, ...] = ()
    """The relay's state for each address of one Service. Only `/status?service=NAMESPACE/NAME` has it."""
    connections: int | None = None
    """In maintenance, the number of TCP connections that this node still carries. Otherwise null."""
    reason_code: str = ""
    """The code of `reason`.

    It is {codes announcer.relay.messages.Reason}. `RelayOff` and `NoRing` occur only in `resets`.
    """
    tee_versions: tuple[int, ...] = ()
    """The IP versions, 4 and 6, that are [relayed with TEE](../internals/relay.md#tee) because the kernel lacks
    `nft_dup`.
    """
    parts: dict[str, RelayPartStatus] = {}
    """While the relay is active, the state of `secondChance`, `secondChoice` and `spreading`.

    A part that is off has the `reason_code` `KubeProxyIPVS` or `KernelRefused`.
    """
    resets: RelayPartStatus | None = None
    """With `--reset-connections`, the state of [those resets](reporter.md#open-connections).

    Otherwise null. If they are off, the `reason_code` is one of the relay's, or `ConntrackUnreadable`.
    """
    reset_limits: dict[str, str] = {}
    """Why [some connections get no reset](trouble.md#resetslimited): a reason for each code that applies, which is
    {codes announcer.relay.messages.ResetLimit}.
    """
    client_lists: tuple[ClientListStatus, ...] = ()
    """The lists of other nodes' clients."""
    client_list_budget: str = ""
    """Why those lists are small: `KubeProxyReadsLists` or `KubeProxyVersionUnknown`. Otherwise empty."""
    kube_proxy_version: str = ""
    """The version of this node's kube-proxy, or empty if unknown. It is read only in nftables mode."""
    working_versions: tuple[int, ...] | None = None
    """The IP versions for which the relay works, even if it is unavailable for another. Null if unknown."""


class Gap(StrEnum):
    """Why a running relay cannot preserve an address's open connections when the address moves."""

    NO_GROUP = "noGroup"
    """The address has no relay group.

    Either its announcing interface is not on a known client segment, or no Node lists an address on any segment.
    """
    NO_NEIGHBOUR = "noNeighbour"
    """No other Node lists an address on the segment over which packets would be relayed."""
    PROOFS_FAIL = "proofsFail"
    """Relay probes fail to all neighbours on the segment, or to the next owner, although those nodes answer pings."""
    PATH_FILTERED = "pathFiltered"
    """The address is on a secondary network, and some nodes drop its packets when relayed over the node network."""


class UnprotectedStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """Addresses announced on one interface whose connections the relay cannot protect, for one reason (a `Gap`)."""

    reason: str
    """{codes speaker.relaystatus.Gap}."""
    version: int
    """The IP version."""
    interface: str = ""
    """The interface on which the addresses are announced."""
    nodes: tuple[str, ...] = ()
    """With `proofsFail` or `pathFiltered`, the nodes to which the relay's probes fail."""
    addresses: tuple[str, ...] = ()
    """The addresses. An entry without any stands for all BGP addresses of its IP version."""
    by_way_of: str = ""
    """With `pathFiltered`, the node network's interface over which packets are relayed."""


class SpreadStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """A group of addresses with spreading enabled that have the same status on this node."""

    addresses: tuple[str, ...]
    """The addresses."""
    announced: bool = False
    """Whether this node receives their packets."""
    shares: dict[str, dict[str, float]] = {}
    """Each node's fraction of new connections, for each interface on which this node spreads them."""
    not_spread: str = ""
    """Why spreading is inactive."""
    unreached: tuple[str, ...] = ()
    """The nodes that should get a share, but to which the relay's probes fail."""
