"""The reasons of all Kubernetes Events. Each docstring is a row of docs/reference/events.md."""

from enum import StrEnum


class OnService(StrEnum):
    """The reasons of Events on a Service."""

    IP_ALLOCATED = "IPAllocated"
    """The Service received an address."""
    ALLOCATION_FAILED = "AllocationFailed"
    """The controller [cannot assign an address](trouble.md#the-service-stays-pending), or only one under
    `RequireDualStack`.
    """
    ADDITIONAL_ASSIGN_FAILED = "AdditionalAssignFailed"
    """A `PreferDualStack` Service has only one address.

    Add the other family to [the same pool](services.md#dual-stack).
    """
    WAITING_FOR_POOL = "WaitingForPool"
    """No suitable pool contains the address any more.

    The Service keeps it for 10 s, and the Event names the pool and the edit. If it has lost it already, it takes no
    other for that long.
    """
    CLEAR_ASSIGNMENT = "ClearAssignment"
    """The Service has lost an address, and gets another if one is free.

    After a pool's edit, the Event has [the way back](services.md#a-service-has-lost-its-address). It is Normal only if
    the Service has dropped that IP family.
    """
    LOAD_BALANCER_FAILED = "LoadBalancerFailed"
    """The requested address is invalid, so the current one stays. Fix the annotation or `loadBalancerIP`."""
    DEPRECATED_ANNOTATION = "deprecatedAnnotation"
    """A `metallb.universe.tf` annotation of yours still works, but should be renamed to `metallb.io`."""
    NOT_ENOUGH_CLUSTERIPS = "not enough clusterips"
    """A `RequireDualStack` Service has only one cluster IP. Use `PreferDualStack`."""
    NO_LB_IPS_IP_FAMILY = "nolbIPsIPFamily"
    """The status held several addresses of one family and is being rewritten."""
    OTHER_LOAD_BALANCER_CLASS = "otherLoadBalancerClass"
    """The Service belongs to another load balancer, so the pool address in its status is not announced.

    If a Gateway owns it, remove [the class](platforms.md#gateways) there.
    """
    CLASS_NOT_SERVED = "classNotServed"
    """The Service's `loadBalancerClass` is not vipring's, and for half a minute no Service of that class has had an
    address.
    """
    ADDRESS_CLASH = "addressClash"
    """One Service holds an address that another has in `spec.externalIPs` with the same port, or in its status under
    another class. Both get the Event, and keep the address.
    """
    FOREIGN_STATUS = "foreignStatus"
    """[Another controller](trouble.md#otherloadbalancer) [undoes vipring's writes](#undone-writes) to the status or to
    an annotation.
    """
    NODE_ASSIGNED = "nodeAssigned"
    """A node now announces the Service.

    After a move, it names former owner and cause. With BGP, one speaker reports how many nodes do. It also mentions an
    address that [clients may not reach](trouble.md#the-address-does-not-answer).
    """
    ANNOUNCE_FAILED = "announceFailed"
    """None of the L2Advertisement's `interfaces` is up on the owner, and no other node has taken the address over for 3
    s. Correct the names.
    """
    NOT_ANNOUNCED = "notAnnounced"
    """An address has been [unannounced](trouble.md#nobody-announces-the-address) for 10 s.

    New Services get 60 s for a ready endpoint.
    """
    NO_BGP_SESSION = "noBgpSession"
    """All sessions that the named node has for the address have been [down](trouble.md#a-bgp-session-stays-down) for 30
    s. Only one speaker posts this, and it knows only its own sessions, so other nodes may still advertise the address.
    """
    NO_SPEAKER = "noSpeaker"
    """Kubernetes [cannot create or start](trouble.md#no-speaker-starts) any speaker.

    A cluster without a DaemonSet for speakers gets no such Event.
    """
    FOREIGN_ANSWER = "foreignAnswer"
    """[Another machine](trouble.md#addressconflict) answers for the address, or a node has it on an interface."""
    FOREIGN_ANSWER_OVER = "foreignAnswerOver"
    """That conflict has ended."""


class OnConfig(StrEnum):
    """The reasons of Events on a resource of the configuration, or on the ConfigMap."""

    CONFIGURATION_ERROR = "ConfigurationError"
    """This resource is invalid. [Look up the message](resources-fields.md#errors)."""
    NO_EFFECT = "NoEffect"
    """This resource is valid, but part of it has no effect."""
    CONFIG_STALE = "configStale"
    """The configuration is [refused](trouble.md#configrefused), [in part](resources.md#invalid-resources) or, with a
    ConfigMap, as a whole.
    """
    CONFIG_LOADED = "configLoaded"
    """The configuration is valid again."""
    CONFIG_UNUSED = "configUnused"
    """Both resources and a ConfigMap exist. Delete the unused one."""
    POOL_OVER_NODES = "poolOverNodes"
    """A pool contains Node addresses, which only those Nodes can announce. Remove them from the pool."""


class OnPeer(StrEnum):
    """The reasons of Events on a BGPPeer."""

    SESSION_DOWN = "sessionDown"
    """The session has been [down or flapping](trouble.md#a-bgp-session-stays-down) for 30 s."""
    SESSION_UP = "sessionUp"
    """That session is established again."""


class OnNode(StrEnum):
    """The reasons of Events on a Node."""

    BGP_SESSION_DOWN = "bgpSessionDown"
    """A BGP session has been [down or flapping](trouble.md#a-bgp-session-stays-down) for 30 s."""
    BGP_SESSION_UP = "bgpSessionUp"
    """That session is established again."""
    MAINTENANCE = "maintenance"
    """The speaker reports the progress or end of
    [maintenance](../guide/routine-tasks.md#take-a-node-out-for-maintenance).
    """
    CONNECTIONS_OPEN = "connectionsOpen"
    """The node is in maintenance, and still carries this many TCP connections through [the relay](relay.md)."""
    CONNECTIONS_ENDED = "connectionsEnded"
    """The last of them has ended. You can switch the node off."""
    NODE_DECLARED_DEAD = "NodeDeclaredDead"
    """[The reporter](reporter.md) has found the node dead, and marks its Pods as not ready. Each replica posts one."""
    NODE_ANSWERS_AGAIN = "NodeAnswersAgain"
    """The node is back without a reboot, and the reporter has removed the marks."""


type EventReason = OnService | OnConfig | OnPeer | OnNode
