"""The ring's part of `GET /status`. The docstring of each field is its row in docs/reference/http.md."""

import msgspec


class MemberStatus(msgspec.Struct, frozen=True):
    """One ring member, as seen by this speaker."""

    name: str
    """The member's node."""
    address: str
    """Its IP address in the ring."""
    port: int
    """Its port in the ring."""
    state: str
    """`alive`, `suspect`, `dead` or `left`."""
    incarnation: int
    """The number that the member raises to refute a suspicion."""
    version: str
    """Its version of vipring. Empty for other software."""
    since: str
    """When that state began."""
    is_self: bool = msgspec.field(name="self", default=False)
    """True for this speaker."""
    rtt_ms: float | None = None
    """The round-trip time of this speaker's last probe, or null before the first."""
    watchers: tuple[str, ...] = ()
    """The members that monitor it with [heartbeats](../internals/ring.md)."""
    last_event: str = ""
    """Its last membership event, named as in the log, or empty."""
    last_event_at: str = ""
    """When that event came."""
    lost: tuple[str, ...] = ()
    """The prefixes to which the member has no working link. It ranks last for the addresses in them."""
    without_interface: tuple[str, ...] = ()
    """The prefixes that the member leaves to others, because it has none of their L2Advertisements' `interfaces`."""
    yields_for_loss: bool = False
    """Whether the member leaves its addresses to others because of
    [packet loss](failover.md#a-nodes-link-loses-packets). That fault does not show in `lost`.
    """


class OutsiderStatus(msgspec.Struct, frozen=True):
    """A running speaker Pod that this speaker cannot reach."""

    node: str
    """The speaker's node, or empty if it is unknown."""
    address: str
    """Its IP address."""
    problem: str
    """Why it is not reached, in words."""
    since: str = ""
    """When that problem began."""


class DoubtStatus(msgspec.Struct, frozen=True):
    """A member that this speaker monitors, and that misses heartbeats."""

    node: str
    """The member's node."""
    since: str
    """When it began to miss them."""


class SecretStatus(msgspec.Struct, frozen=True):
    """The newest ring secret that this speaker has read."""

    fingerprint: str
    """Tells the secret from those of other speakers. It has only 16 bits."""
    changed: str = ""
    """During a rotation, when the speaker read the secret. Otherwise empty."""
    former_until: str = ""
    """During a rotation, when the speaker stops accepting the former secret. Otherwise empty."""
    prefix_keys_for: tuple[str, ...] = ()
    """Up to ten Pods that need [the prefix keys](../internals/ring.md#keys)."""
    prefix_keys_until: str = ""
    """After the last of those Pods has gone, when the prefix keys expire."""


class FailoverStatus(msgspec.Struct, frozen=True):
    """A node's recent failures, after each of which this speaker announced an address."""

    node: str
    """The node that failed."""
    times: int
    """How often it failed."""
    causes: tuple[str, ...] = ()
    """The codes of the moves' [causes](timeline.md#causes)."""
    address: str = ""
    """One address that moved last time."""


class RingStatus(msgspec.Struct, frozen=True):
    """The ring's section of /status."""

    encrypted: bool
    """Whether the ring's traffic is encrypted."""
    members: tuple[MemberStatus, ...] = ()
    """The members that this speaker knows."""
    enabled: bool = True
    """False unless all required flags of the ring are set."""
    outsiders: tuple[OutsiderStatus, ...] = ()
    """The running speakers that are unreachable, or use a different secret."""
    order: str = ""
    """The election order, as in `--order`."""
    order_reason: str = ""
    """Why that order was chosen."""
    alive: int = 0
    """The number of members in the state `alive`, including this speaker."""
    missing: tuple[str, ...] = ()
    """The nodes that have a speaker Pod, but no member in that state."""
    doubts: tuple[DoubtStatus, ...] = ()
    """The members that miss this speaker's heartbeats now."""
    without_echoes: tuple[str, ...] = ()
    """The monitored members that get only signed heartbeats, because ICMP echoes are lost or cannot be sent."""
    loss_percent: dict[str, int] = {}
    """For each watched member that has lost at least 5 % of the signed heartbeats in the last 30 s, that share.

    An outage does not count.
    """
    reboots: dict[str, int] = {}
    """For each node that this speaker saw reboot more than once in the last 30 minutes, the number of reboots."""
    round_trip_ms: dict[str, float] = {}
    """The median round trip of the signed heartbeats in the last 10 s, by watched member.

    One member always gets those. The others are listed while their pings are lost, or slower than the heartbeat
    interval.
    """
    gateway: str = ""
    """How the default gateway on the ring's interface answered ARP or NDP, if a member has missed a heartbeat in the
    last 30 s. It is `clean` up to 3 % of loss, `lossy` from about 20 %, and otherwise empty. An outage does not count.
    """
    takeovers_wait: tuple[int, ...] = ()
    """The IP versions in which takeovers from and by this node wait for the grace period, because it has no relay."""
    only_local_waits: bool = False
    """Whether this node takes addresses under policy Cluster over without that wait, as with
    `--quick-takeover=cluster`.
    """
    secret: SecretStatus | None = None
    """The newest secret that the speaker has read. Null without a secret, and if unknown."""
    failovers: tuple[FailoverStatus, ...] = ()
    """Each node that has failed in the last 15 minutes, after which this speaker announced an address."""
