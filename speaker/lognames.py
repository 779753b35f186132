"""The names of the speaker's log events. Each docstring is a row of docs/reference/logs.md."""

from enum import StrEnum


class AddressLog(StrEnum):
    """The log events about announcing addresses."""

    TAKEOVER_WAITS = "takeoverWaits"
    """`ip` stays with its absent `owner` for now, although `successor` ranks first.

    `reason` is [`silent`](failover.md#without-the-relay) or [`restarting`](failover.md#a-speaker-is-replaced).
    """
    OWNER_CHANGED = "ownerChanged"
    """The election chose a different `owner` for `ip` than `previous`.

    `cause` is [that of the timeline](timeline.md#causes). If the kernel of a restarting owner fell silent, `silent_s`
    says for how long.

    `reason` is a membership event, or {codes speaker.decide.changes.Trigger}. `joined` stands for this speaker's start,
    and `memberJoined` also for the end of a member's start. After a wait for a restarting owner, it can also be
    {codes speaker.decide.takeovers.Ended}.
    """
    ANNOUNCED = "announced"
    """The node started announcing `ip` on `interface`."""
    SERVICE_ANNOUNCED = "serviceAnnounced"
    """The node started announcing a Service."""
    SERVICE_WITHDRAWN = "serviceWithdrawn"
    """The node stopped announcing a Service.

    `reason` is one of MetalLB's, such as `notOwner`, or {codes speaker.announcements.Interruption}. Speakers watch only
    LoadBalancers, so `serviceDeleted` also stands for a change of type.
    """
    CLAIM_CHANGED = "claimChanged"
    """An address changed [state](../internals/layer2.md#states) on this node, for
    [this `reason`](../internals/layer2.md#reasons). For warnings, run `vipring explain`.
    """
    FOREIGN_ANSWER = "foreignAnswer"
    """An [address conflict](trouble.md#addressconflict) began."""
    FOREIGN_ANSWER_OVER = "foreignAnswerOver"
    """An address conflict ended."""
    STRAY_ADDRESS = "strayAddress"
    """Another program has left `ip` on this node's `interface`, which is an
    [address conflict](trouble.md#addressconflict).
    """
    INTERFACES_CHANGED = "interfacesChanged"
    """The set of usable interfaces changed. At error level, none is left."""
    INTERFACES_SKIPPED = "interfacesSkipped"
    """The interfaces in `reasons` are up, but [cannot serve clients](layer2.md#nodes-with-several-interfaces)."""
    INTERFACE_FAILED = "interfaceFailed"
    """An interface is unusable. The speaker retries every second."""
    LINK_NOT_PROVEN = "linkNotProven"
    """A link [failed its check](trouble.md#linkcheckfailed)."""
    LINK_PROVEN = "linkProven"
    """A link passes its check again."""
    LEASE_EXPIRED = "leaseExpired"
    """The speaker stalled for 1.5 s, so the node [stopped answering](#an-expired-lease) for this many `addresses`.

    Check its load.
    """
    ANNOUNCING_RESUMED = "announcingResumed"
    """After `leaseExpired`, the node announces this many of those `addresses` again."""
    RESPONDER_STALLED = "responderStalled"
    """The ARP or NDP responder stalled, and probes its addresses before answering again."""
    RESPONDER_STANDS_STILL = "responderStandsStill"
    """The responder hangs, so the speaker restarts. Check the node's load."""
    CONFIG_REMARK = "configRemark"
    """A setting was adjusted or has no effect. `msg` names it."""
    LABEL_INHERITED = "labelInherited"
    """The exclude label [still applies](../internals/ring.md#the-exclude-label), as under MetalLB.

    Override this with `--ignore-exclude-lb=always`.
    """
    LEAVING = "leaving"
    """The speaker started its graceful shutdown."""
    LEFT = "left"
    """The speaker finished its graceful shutdown."""
    DRILL = "drill"
    """`vipring drill` is crashing this speaker."""


class RingLog(StrEnum):
    """The log events about the ring and its members."""

    RING_JOINED = "ringJoined"
    """This speaker joined the ring."""
    MEMBER_JOINED = "memberJoined"
    """A member joined."""
    MEMBER_LEFT = "memberLeft"
    """A member left gracefully. `restarting` is true if its Pod is being replaced."""
    MEMBER_SUSPECT = "memberSuspect"
    """A member is suspected of having failed."""
    MEMBER_ALIVE = "memberAlive"
    """The suspicion of a member was wrong."""
    MEMBER_DEAD = "memberDead"
    """The speaker in `by` declared a member dead.

    Its addresses move unless it still answers for them. A speaker that monitored it adds `silent_s`, the time since its
    last sign of life, and any [`delays` of the detection](timeline.md#slow-moves).
    """
    MEMBER_UPDATED = "memberUpdated"
    """A member's metadata changed.

    `changed` has the new values, such as `"starting":false` when its start is complete. Those keys may differ between
    releases.
    """
    MEMBER_LIMITED = "memberLimited"
    """A live member leaves some or all addresses to others.

    `reason` is `link`, `serviceProxy`, `forwardingOff`, `noDefaultRoute` or `podsUnreachable`.
    """
    MEMBER_RESTORED = "memberRestored"
    """A limited member can announce again."""
    REFUTED = "refuted"
    """This speaker refuted a report of its death. At info level, the report concerned its predecessor."""
    SPEAKERS_NOT_REACHED = "speakersNotReached"
    """Running speakers became [unreachable](trouble.md#speakerunreachable)."""
    SPEAKERS_REACHED = "speakersReached"
    """All running speakers are reachable again."""
    PEER_REJECTED = "peerRejected"
    """Input from `peer` was rejected; see [Patterns](#patterns)."""
    JOINING_NOT_ELIGIBLE = "joiningNotEligible"
    """The speaker joined without the API server, and cannot own addresses yet."""
    LEAVING_MIXED_RING = "leavingMixedRing"
    """Such a speaker met a MetalLB speaker, and leaves until the API server returns."""
    ORDER_CHANGED = "orderChanged"
    """The [election order](../internals/ring.md#election-order) changed."""
    ORDER_DIFFERS = "orderDiffers"
    """Speakers disagree on the order, so addresses may have two owners or none. Use the same `--order` everywhere."""
    VERSION_UNKNOWN = "versionUnknown"
    """A MetalLB image has no version tag. Set `--order` if it predates v0.11."""
    RING_KEYS_CHANGED = "ringKeysChanged"
    """The accepted keys changed.

    `keys` counts the secrets, and `incoming` those not yet used for sending. `prefixKeys` says whether
    [the keys of older speakers](../internals/ring.md#keys) are `used`, only `accepted`, or `rejected`.
    """
    SECRET_UNREADABLE = "secretUnreadable"  # noqa: S105 - no secret
    """The `memberlist` Secret is unusable. The current keys stay active."""
    RING_INSECURE = "ringInsecure"
    """The ring is unencrypted (`--insecure-ring`)."""
    RING_OFF = "ringOff"
    """The ring is disabled, so layer 2 has no failover. `reason` lists the missing settings."""


class BgpLog(StrEnum):
    """The log events about BGP and BFD."""

    PEER_ADDED = "peerAdded"
    """A peer was added to this node's configuration."""
    PEER_REMOVED = "peerRemoved"
    """A peer was removed from this node's configuration."""
    ROUTES_WITHDRAWN = "routesWithdrawn"
    """The speaker stops although its Pod stays, so it told the peer to [drop its routes](bgp.md#restarts-and-reboots).
    """
    SESSION_UP = "sessionUp"
    """A BGP session was established."""
    SESSION_DOWN = "sessionDown"
    """A BGP session ended. The speaker reconnects immediately."""
    SESSION_FAILED = "sessionFailed"
    """A session [cannot be established](trouble.md#bgpsessiondown). This is logged again when `error` changes."""
    PEER_ODDITY = "peerOddity"
    """A router sent malformed data. The session continues."""
    PEER_PASSWORD_UNKNOWN = "peerPasswordUnknown"  # noqa: S105 - no secret
    """An invalid BGPPeer is left out, because this speaker [cannot get its password](resources.md#invalid-bgp-objects).

    Correct the peer.
    """
    READINESS_WAITS_FOR_BGP = "readinessWaitsForBgp"
    """This new speaker [stays unready](http.md#readiness) because it lacks sessions that others have."""
    OTHER_SESSIONS_UNKNOWN = "otherSessionsUnknown"
    """The speaker became ready without checking the others' sessions. Open `port` between the nodes."""
    BFD_CHANGED = "bfdChanged"
    """A BFD session changed state."""
    BFD_DOWN = "bfdDown"
    """BFD detected a path failure, which ends the BGP session."""
    BFD_PROBLEM = "bfdProblem"
    """BFD [cannot exchange packets](trouble.md#bfddown), or is still down after 10 s."""
    BFD_ENDED = "bfdEnded"
    """The BFD process exited, or hung and was killed. A new one resumes its sessions."""


class RelayLog(StrEnum):
    """The log events about the relay."""

    RELAY_ACTIVE = "relayActive"
    """[The relay](relay.md) works.

    `secondChance`, `secondChoice` and `spreading` are each `on`, or `off` with the reason. `tee` lists any IP versions
    that [use TEE](../internals/relay.md#tee).
    """
    RELAY_OFF = "relayOff"
    """`--relay=off` is set."""
    RELAY_UNAVAILABLE = "relayUnavailable"
    """The speaker works without the relay. `reason` names the missing [requirement](relay.md#requirements)."""
    RELAY_NEIGHBOUR = "relayNeighbour"
    """A node became `proven` (relayed probes arrive), `alive` (only pings or Pods answer) or `silent`.

    Packets are relayed only to `proven` nodes.
    """
    RELAY_SHORTAGE = "relayShortage"
    """The node lacks pids, memory or file descriptors, as `error` says.

    The relay [keeps its working rules](../internals/relay.md#shortages) until it can rewrite them.
    """
    RELAY_SHORTAGE_ENDED = "relayShortageEnded"
    """The relay can rewrite its rules again."""
    RELAY_RESTORED = "relayRestored"
    """Another program deleted the relay's rules, and they were written again."""
    CONNECTIONS_RESET = "connectionsReset"
    """`apiServer`, `markedPod`, `loadBalancer` and `throughNode` count the connections of the dead node `member` that
    this speaker [has ended](relay.md#it-resets-connections-to-a-dead-node), by [target](timeline.md#resets).
    `unanswered` says how many of their clients never answered, so that only the conntrack entry was deleted. `withheld`
    says why it left some alone: `noMajority` or `targetAnswers`. The line comes 7 s after the last reset, or with
    `--reset-connections` after a death that caused none.
    """
    RELAY_FLOWS_DELETED = "relayFlowsDeleted"
    """Conntrack entries that led to a dead node's Pods, or kept its connections from a reset, were deleted."""


class NodeLog(StrEnum):
    """The log events about the waits after a start, and about the node's own faults."""

    WAITING_FOR_KUBE_PROXY = "waitingForKubeProxy"
    """A starting speaker [waits for kube-proxy](../internals/relay.md#the-start)."""
    KUBE_PROXY_MISSING = "kubeProxyMissing"
    """The wait for kube-proxy has ended without it."""
    WAITING_FOR_SERVICE_PROXY = "waitingForServiceProxy"
    """After a boot, the speaker waits for
    [any service proxy](../internals/failover.md#the-wait-for-a-service-proxy).
    """
    SERVICE_PROXY_MISSING = "serviceProxyMissing"
    """The wait for a service proxy has ended without one."""
    WAITING_FOR_POD_NETWORK = "waitingForPodNetwork"
    """After a boot, the speaker waits for
    [other nodes' Pods, or its own from before the boot](../internals/failover.md#a-node-boots).
    """
    POD_NETWORK_UNREACHABLE = "podNetworkUnreachable"
    """The wait for the Pod network has ended without success."""
    API_SERVER_NOT_READY = "apiServerNotReady"
    """[The check of the node's own API server](api-address.md#a-server-is-not-ready) finds `server` not ready, for this
    `reason`.
    """
    API_SERVER_UNCHECKED = "apiServerUnchecked"
    """The node's own API `server` cannot be checked, for this `reason`."""
    API_SERVER_READY = "apiServerReady"
    """The node's own API `server` is ready."""
    API_YIELD_STARTED = "apiYieldStarted"
    """The node leaves the API servers' address to others."""
    API_YIELD_ENDED = "apiYieldEnded"
    """The node takes the API servers' address back."""
    LOSS_YIELD_STARTED = "lossYieldStarted"
    """The node leaves its addresses to others because [its link loses packets](failover.md#a-nodes-link-loses-packets).
    """
    LOSS_YIELD_ENDED = "lossYieldEnded"
    """The node takes its addresses back after packet loss."""
    KUBE_PROXY_LOST = "kubeProxyLost"
    """The node [has lost kube-proxy's rules](../internals/failover.md#kube-proxys-rules-are-lost)."""
    SERVICE_PROXY_RESTORED = "serviceProxyRestored"
    """The node forwards to Services again."""
    NODE_FAULT = "nodeFault"
    """This node has found [a fault](trouble.md#nodefault) in the IP `version`.

    `reason` is `forwardingOff`, `noDefaultRoute` or `podsUnreachable`.
    """
    NODE_FAULT_ENDED = "nodeFaultEnded"
    """The fault with this `reason` and IP `version` has ended."""


type SpeakerLog = AddressLog | RingLog | BgpLog | RelayLog | NodeLog
