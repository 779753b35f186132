"""`spec` of each resource, with MetalLB's names and defaults. manifests/crds.yaml is made of these Structs."""

# In the tables of docs/reference/resources-fields.md, a field's docstring follows its description.
# A sentence that begins with "Left out:" fills the column Default.

from typing import Annotated, Final

from msgspec import Meta

from cluster.config.passwords import MAX_KEY_BYTES
from cluster.config.prefixes import PEER_ADDRESS, ZONE
from cluster.config.resources.fields import (
    ATOMIC,
    COMMUNITY,
    IMMUTABLE,
    IPV4,
    IPV6,
    IS_COMMUNITY,
    IS_DURATION,
    NUMBERS,
    UNIQUE,
    Asn,
    Duration,
    IpAddress,
    LabelSelector,
    Names,
    Part,
    Selectors,
    described,
    given,
    rules,
    schema,
)

# Error messages that the CRDs' CEL rules and vipring's own validation share.
ONE_ASN: Final = "must have either peerASN or dynamicASN"
ONE_ADDRESS: Final = "must have either peerAddress or interface"
ONE_PASSWORD: Final = "must not have both password and passwordSecret"  # noqa: S105 - a message
MULTIHOP: Final = "ebgpMultiHop must be left out where peerASN is myASN"
HOLD_TIME: Final = "must be a duration such as 90s, 0 or 3 to 65535 seconds"
KEEPALIVE_TIME: Final = "must be a duration such as 30s, at most 21845 seconds"
KEEPALIVE_ABOVE: Final = "keepaliveTime must not be above holdTime"
CONNECT_TIME: Final = "must be a duration such as 10s, 1 to 65535 whole seconds"
ONE_LINE: Final = "must be the name of an interface, without a line break"
AGGREGATED: Final = "serviceSelectors need aggregationLength 32 and aggregationLengthV6 128"

_DASH: Final = r"[\s\v\x85\pZ]*-[\s\v\x85\pZ]*"
_Entry = Annotated[
    str,
    Meta(max_length=100),
    rules(
        (
            f"self.trim().matches(r'^({IPV4}(/0*(3[0-2]|[12]?[0-9])|{_DASH}{IPV4})"
            f"|{IPV6}(/0*(12[0-8]|(1[01]|[1-9])?[0-9])|{_DASH}{IPV6}))$')",
            "must be a CIDR such as 192.168.1.0/24, one address such as 192.168.1.240/32, or a range such as "
            "192.168.1.240-192.168.1.250",
        )
    ),
]


class ServiceAllocation(Part, frozen=True):
    """Keeps the pool for some Services. They get its addresses before those of other pools."""

    priority: Annotated[
        int, Meta(ge=-(2**31), le=2**31 - 1), described("Lower ones go first, and 0 last.")
    ] = 0
    """That is the order in which pools are allocated, and in which they are announced in a failover."""
    namespaces: Annotated[Names, described("Namespaces whose Services may use the pool.")] = ()
    namespace_selectors: Annotated[Selectors, described("More such namespaces, by their labels.")] = ()
    service_selectors: Annotated[
        Selectors, described("Only Services with such labels may use the pool.")
    ] = ()


class PoolSpec(Part, frozen=True):
    """Addresses for Services. An advertisement has to select the pool, or nobody announces them."""

    addresses: Annotated[
        tuple[_Entry, ...], Meta(min_length=1, max_length=2048), described("CIDRs and ranges.")
    ]
    """They are IPv4 or IPv6, written as `192.0.2.0/28` or `192.0.2.40-192.0.2.50`. A CIDR's
    [host bits](trouble.md#poolhostbits) have no effect.
    """
    auto_assign: Annotated[
        bool, schema(default=True), described("False: only for Services that ask for it.")
    ] = True
    """They can request the pool, or one of its addresses."""
    avoid_buggy_ips: Annotated[bool, schema(default=False), described("Leave out x.x.x.0 and x.x.x.255.")] = (
        False
    )
    service_allocation: ServiceAllocation | None = None


class AdvertisementSpec(Part, frozen=True):
    """What both kinds of advertisement select."""

    ip_address_pools: Annotated[
        Names, described("Pools by name. Without names and selectors: all pools.")
    ] = ()
    ip_address_pool_selectors: Annotated[Selectors, described("More pools, by their labels.")] = ()
    node_selectors: Annotated[Selectors, described("Only nodes with such labels announce.")] = ()
    service_selectors: Annotated[Selectors, described("Only Services with such labels are announced.")] = ()
    """A shared address is announced only if the selectors match all of its Services, or if advertisements that differ
    in nothing else do so together.
    """


class PreferredNodes(Part, frozen=True):
    """Nodes that own addresses before others. A node has the sum of the weights that select it."""

    weight: Annotated[int, Meta(ge=1, le=100)]
    """The node with the highest total weight ranks first."""
    preference: LabelSelector
    """The selector of the nodes that get this weight."""


class L2Spec(AdvertisementSpec, frozen=True):
    """One node answers for each address of these pools, by ARP or NDP."""

    interfaces: Annotated[tuple[str, ...], described("Answer on these interfaces alone; exact names.")] = ()
    """Left out: all [interfaces](layer2.md#interfaces)."""
    preferred_node_selectors: Annotated[tuple[PreferredNodes, ...], Meta(max_length=1024)] = ()


_CommunityOrAlias = Annotated[
    str,
    Meta(max_length=253),
    rules((f"!self.matches('^({NUMBERS})$') || {IS_COMMUNITY}", f"{COMMUNITY}, or an alias")),
]


class BgpSpec(AdvertisementSpec, frozen=True):
    """Nodes announce the addresses of these pools to BGP routers."""

    aggregation_length: Annotated[
        int, Meta(ge=1, le=32), schema(default=32), described("Length of IPv4 routes.")
    ] = 32
    aggregation_length_v6: Annotated[
        int, Meta(ge=0, le=128), schema(default=128), described("Length of IPv6 routes.")
    ] = 128
    local_pref: Annotated[
        int, Meta(ge=0, le=2**32 - 1), described("LOCAL_PREF, for routers of the same AS.")
    ] = 0
    """With 0, the speakers' `--default-local-pref` applies, which is normally 0. MetalLB's FRR modes send 100."""
    communities: Annotated[
        tuple[_CommunityOrAlias, ...],
        Meta(max_length=128),
        UNIQUE,
        described("Communities of the routes, or their aliases."),
    ] = ()
    """They can be standard (`64512:100`) or large (`large:64512:1:2`)."""
    peers: Annotated[Names, described("Only these BGPPeers get the routes.")] = ()
    """Left out: all peers."""
    as_path_prepend: (
        Annotated[int, Meta(ge=1, le=10), described("Extra copies of the nodes' AS in the AS path.")] | None
    ) = None
    """See [AS path prepending](bgp.md#as-path-prepending)."""


BGP_RULES: Final = rules(
    (
        "!has(self.serviceSelectors) || size(self.serviceSelectors) == 0 || "
        "(self.aggregationLength == 32 && self.aggregationLengthV6 == 128)",
        AGGREGATED,
    )
)


class SecretReference(Part, frozen=True):
    """A Secret of type kubernetes.io/basic-auth, with the key password."""

    name: str = ""
    """The Secret holds the password in place of the field `password`."""
    namespace: Annotated[
        str, described("As with MetalLB, the Secret is read beside the BGPPeer whatever this says.")
    ] = ""


def _lasts(least_s: int, most_s: int) -> str:
    return f"duration(self) >= duration('{least_s}s') && duration(self) <= duration('{most_s}s')"


_HOLD: Final = rules((f"{IS_DURATION} && (duration(self) < duration('1s') || {_lasts(3, 65535)})", HOLD_TIME))
_KEEPALIVE: Final = rules((f"{IS_DURATION} && {_lasts(0, 21845)}", KEEPALIVE_TIME))
_CONNECT: Final = rules(
    (f"{IS_DURATION} && {_lasts(1, 65535)} && duration(self).getMilliseconds() % 1000 == 0", CONNECT_TIME)
)
_LINK_LOCAL: Final = "[fF][eE][89abAB][0-9a-fA-F]:[0-9a-fA-F:.]+"
_PEER_ADDRESS: Final = rules((f"self.matches('^({IPV4}|{IPV6}|{_LINK_LOCAL}%{ZONE})?$')", PEER_ADDRESS))
_ROUTER_ID: Final = rules((f"self.matches('^({IPV4})?$')", "must be an IPv4 address"))
_ONE_LINE: Final = rules((r"!self.matches(r'[\r\n]')", ONE_LINE))


class PeerSpec(Part, frozen=True):
    """A BGP router."""

    my_asn: Annotated[int, Meta(ge=1, le=2**32 - 1), described("The AS of the nodes.")]
    peer_asn: Annotated[Asn, described("The AS of the router.")] = 0
    """Left out: required without `dynamicASN`."""
    dynamic_asn: Annotated[
        str, schema(enum=["internal", "external"]), described("In place of peerASN: myASN, or any other.")
    ] = ""
    """See [AS numbers](bgp.md#as-numbers)."""
    local_asn: (
        Annotated[int, Meta(ge=1, le=2**32 - 1), described("Shown to this router in place of myASN.")] | None
    ) = None
    peer_address: Annotated[str, Meta(max_length=64), _PEER_ADDRESS, described("The router's address.")] = ""
    """It can be [link-local](bgp.md#link-local-addresses)."""
    interface: Annotated[
        str,
        Meta(max_length=15),
        _ONE_LINE,
        described("The link to the router: in place of peerAddress, or beside a link-local one."),
    ] = ""
    """See [unnumbered peering](bgp.md#unnumbered-peering)."""
    source_address: Annotated[IpAddress, described("The node's end of the session.")] = ""
    """Left out: the address that leads to the router."""
    peer_port: Annotated[int, Meta(ge=0, le=16384), schema(default=179), described("The router's port.")] = (
        179
    )
    hold_time: Annotated[Duration, _HOLD, described("Left out: three times keepaliveTime, or 90s.")] = ""
    """The BGP hold time, as a duration such as `9s`."""
    keepalive_time: Annotated[
        Duration, _KEEPALIVE, described("Left out: up to a third of the hold time.")
    ] = ""
    """The interval between keepalives. Whatever you set, it is at most a third of the hold time, or a quarter of a hold
    time below 30 s.
    """
    connect_time: Annotated[
        Duration, _CONNECT, described("The longest pause between attempts to connect.")
    ] = ""
    """Left out: `15s`."""
    router_id: Annotated[str, Meta(max_length=64), _ROUTER_ID, described("The nodes' BGP identifier.")] = ""
    """Left out: the node's IPv4 address towards the router."""
    node_selectors: Annotated[Selectors, described("Only nodes with such labels open a session.")] = ()
    password: Annotated[
        str, Meta(max_length=MAX_KEY_BYTES + len("\r\n")), described("The key of TCP MD5.")
    ] = ""
    """It has at most 80 bytes. [Line breaks](../internals/bgp.md#passwords) at its ends are removed."""
    password_secret: Annotated[SecretReference, ATOMIC] | None = None
    bfd_profile: Annotated[str, described("Run BFD with this BFDProfile.")] = ""
    """See [BFD](bgp.md#bfd)."""
    enable_graceful_restart: Annotated[
        bool, IMMUTABLE, described("Unless false, the router keeps the routes of a speaker that restarts.")
    ] = True
    """MetalLB's default is `false`. An explicit `true` also keeps them at [the shutdown](bgp.md#restarts-and-reboots)
    of a node that is not cordoned.
    """
    ebgp_multi_hop: Annotated[bool, described("The router is more than one hop away.")] = False
    vrf: Annotated[
        str, Meta(max_length=15), _ONE_LINE, described("Open the session in this VRF of the node.")
    ] = ""
    """See [VRF](bgp.md#vrf)."""
    disable_mp: Annotated[
        bool, schema(default=False), described("Deprecated: dualStackAddressFamily decides.")
    ] = False
    """It is ignored, as in MetalLB."""
    dual_stack_address_family: Annotated[
        bool, schema(default=False), described("Send routes of both IP families, not only of the session's.")
    ] = False


_TIMERS: Final = " && ".join(
    f"has(self.{name}) && {IS_DURATION.replace('self', f'self.{name}')}"
    for name in ("holdTime", "keepaliveTime")
)
PEER_RULES: Final = rules(
    (f"{given('peerASN', '0')} != has(self.dynamicASN)", ONE_ASN),
    (
        f"{given('peerAddress')} != {given('interface')} || (has(self.peerAddress) "
        f"&& self.peerAddress.matches('^{_LINK_LOCAL}$') && self.interface.matches('^{ZONE}$'))",
        ONE_ADDRESS,
    ),
    (f"!({given('password')} && has(self.passwordSecret) && {given('passwordSecret.name')})", ONE_PASSWORD),
    (f"!({given('ebgpMultiHop', 'false')} && has(self.peerASN) && self.peerASN == self.myASN)", MULTIHOP),
    (f"!({_TIMERS}) || duration(self.keepaliveTime) <= duration(self.holdTime)", KEEPALIVE_ABOVE),
)

_Interval = Annotated[int, Meta(ge=10, le=60_000)]


class BfdSpec(Part, frozen=True):
    """How quickly a node and a router notice that the other is gone."""

    receive_interval: Annotated[
        _Interval, described("Milliseconds between the router's packets; 300 if left out.")
    ] = 300
    transmit_interval: Annotated[
        _Interval, described("Milliseconds between the node's packets; 300 if left out.")
    ] = 300
    detect_multiplier: Annotated[
        int, Meta(ge=2, le=255), described("Packets that may be missed; 3 if left out.")
    ] = 3
    echo_interval: Annotated[_Interval, described("Has no effect, like echoMode.")] = 50
    echo_mode: Annotated[bool, described("Has no effect: vipring has no echo function.")] = False
    passive_mode: Annotated[bool, described("Wait for the router's first packet.")] = False
    minimum_ttl: Annotated[
        int,
        Meta(ge=1, le=254),
        described("With ebgpMultiHop: the lowest TTL that is accepted; any if left out."),
    ] = 1
    """Single-hop packets always need 255."""


class Alias(Part, frozen=True):
    """A name for a community."""

    name: str = ""
    """The alias that BGPAdvertisements use."""
    value: Annotated[str, Meta(max_length=64), rules((IS_COMMUNITY, COMMUNITY))] = ""
    """The community that it stands for, which is required."""


class CommunitySpec(Part, frozen=True):
    """Names that BGPAdvertisements may use for communities."""

    communities: Annotated[
        tuple[Annotated[Alias, schema(required=["value"])], ...], Meta(max_length=1024)
    ] = ()
    """Names for communities."""
