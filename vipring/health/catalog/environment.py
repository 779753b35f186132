"""Findings about what vipring is given: its configuration, the nodes' links, and the programs beside it."""

from typing import Final

from vipring.health.catalog.kinds import Kind, Section, Subject

_OF_A_BAD_LINK: Final = ("SpeakerSilent", "PingBlocked")

WrongNamespace: Final = Kind(
    "note",
    Section.CLUSTER,
    ("ConfigMissing", "UnknownPool", "ServiceNotAnnounced"),
    subject=Subject.CONFIG | Subject.ALLOCATION,
    by_service=True,
    caveat="a resource is ignored",
)
"""Resources count only in the speakers' namespace. Set `metadata.namespace`, or use `kubectl apply -n`."""

ConfigRefused: Final = Kind(
    "warning",
    Section.CLUSTER,
    subject=Subject.ALL,
    headline="Clients are served, but a change of the configuration is refused",
)
"""[Look up the error](resources-fields.md#errors), or that of a [ConfigMap](configmap.md#errors). An invalid resource
[affects only itself](resources.md#invalid-resources). Of a ConfigMap, only running processes keep the last valid
version. The finding is an error if a Service waits for the correction. It names each address that
[an invalid object holds](resources.md#held-addresses).
"""

ConfigMissing: Final = Kind(
    "error", Section.CLUSTER, subject=Subject.CONFIG | Subject.ALLOCATION, caveat="there is no pool"
)
"""[Create an IPAddressPool](resources.md#ipaddresspool) in the speakers' namespace."""

LinkCheckFailed: Final = Kind(
    "warning", Section.PROCESSES, ("AddressNotAnnounced", "InterfaceMissing"), subject=Subject.RING
)
"""No neighbour answers on an interface, so its addresses have moved. Check the switch port, the VLAN, and any ARP or
ICMPv6 filters. The speaker recovers without a restart. A link that works again is a note for up to a minute, until the
node takes its addresses back.
"""

InterfaceUnusable: Final = Kind(
    "warning",
    Section.PROCESSES,
    ("AddressNotAnnounced", "InterfaceMissing"),
    by_service=True,
    caveat="clients may not reach a pool",
)
"""An [interface](layer2.md#nodes-with-several-interfaces) on which clients are expected cannot serve them. Another node
announces if one can.

| Cause | Remedy |
|---|---|
| It is down, has no carrier or hears no other node | Check the cable, the switch port and the VLAN. If you have removed
  the interface for good, restart the speaker. |
| `rp_filter` drops every packet | Set it to 0 for the interface and for `all`, because the higher value applies. Or
  give the interface the node's only address in the clients' subnet. |
| Replies are routed to an interface without a carrier | Repair the other link in that subnet, or take it down. |

It is only a note, and no address moves, if `rp_filter` may concern a port that the clients do not use. Name the
clients' interface in the L2Advertisement's `interfaces` to settle that.
"""

InterfaceMissing: Final = Kind("error", Section.PROCESSES, ("AddressNotAnnounced",))
"""A node has none of the L2Advertisement's [`interfaces`](layer2.md#interfaces), or they belong to a bond or bridge.
That is a note while another node announces, and an error if the owner itself lacks them, because no node is better off.
Correct the names, or exclude the node with `nodeSelectors`.
"""

PacketLoss: Final = Kind(
    "warning",
    Section.PROCESSES,
    _OF_A_BAD_LINK,
    subject=Subject.RING,
    caveat="a node has recently lost packets",
)
"""At least 5 % of the heartbeats between this node and others got no answer in the last 30 s. Clients on the same
network lose packets too. Only [heavy loss](failover.md#a-nodes-link-loses-packets) moves addresses. Check the cable,
the switch port and the counters of `ip -s link`. If the finding says not to drain a node, look at an uplink that the
other nodes share. Otherwise, until the repair, move its addresses away with
`kubectl label node NODE vipring.io/maintenance=true`, and then drain it. After the loss has ended, the finding is a
note until the node takes its addresses back.
"""

LongRoundTrip: Final = Kind(
    "note", Section.PROCESSES, _OF_A_BAD_LINK, subject=Subject.RING, caveat="a node answers slowly"
)
"""The heartbeats between this node and others took at least 80 ms for most of the last 10 s. No address moves for that,
but a failover takes longer. The usual cause is a full queue, as during a backup, which `tc -s qdisc` shows. Limit that
traffic's rate. A starved CPU or a distant site has the same effect.
"""

SpeakerSilent: Final = Kind(
    "warning",
    Section.PROCESSES,
    subject=Subject.SPEAKER,
    mention="a speaker does not answer through the API server",
)
"""The speaker does not answer. Check its node's load, and that the API server reaches port 7472."""

StrictArpOff: Final = Kind("error", Section.CLUSTER, ("AddressConflict",))
"""In IPVS mode, every node answers ARP for every address. That is an error if a Service has the policy Local, and
otherwise a warning. Set [`strictARP: true`](platforms.md#kube-proxy) and restart kube-proxy.
"""

OtherLoadBalancer: Final = Kind("warning", Section.CLUSTER)
"""Disable the other one, or separate them by `loadBalancerClass`. ServiceLB must be
[turned off](platforms.md#turn-off-servicelb), because it empties a status whatever the class. If the other one
overwrites a Service's status, vipring keeps announcing and restores the status
[at once, or in a loop within a minute](events.md#undone-writes). With Cilium, [any pool](platforms.md#cilium) counts,
and an L2 policy that selects one of vipring's Services.

A note names a deleted Service that has waited five minutes for the finalizer
`service.kubernetes.io/load-balancer-cleanup`, and so keeps its address. After ServiceLB was turned off,
[remove that finalizer](platforms.md#turn-off-servicelb). If a cloud controller runs, repair that instead, because the
finalizer guards its load balancer.
"""

KubeVipInPool: Final = Kind("warning", Section.CLUSTER)
"""A Service could get the API servers' address, and cut you off from the cluster. Split the pool's range around that
address. See [kube-vip and keepalived](platforms.md#kube-vip-and-keepalived).
"""

ApiAddressNeededToStart: Final = Kind("warning", Section.CLUSTER)
"""Control-plane nodes reach their API server by [vipring's address](api-address.md), which exists only once an API
server runs. After a power failure, they would wait for ever. Give the named object each node's own API server, or go
back to kube-vip or keepalived. Check the kubelets' kubeconfigs too, which `doctor` cannot see.
"""

ApiAddressWithoutClass: Final = Kind("warning", Section.CLUSTER)
"""The ServiceLB of k3s and RKE2 claims every LoadBalancer without a class, and takes its ports on every node. For the
API servers' address, that locks everybody out. [Replace the Service](api-address.md#give-an-existing-service-the-class)
by one with a class, even if ServiceLB is off, because an upgrade or a new server can bring it back.
"""

ApiAddressNotCertified: Final = Kind("warning", Section.CLUSTER)
"""Clients refuse [the API servers' address](api-address.md#turn-it-on), unless they use a DNS name that the certificate
has. Add the address on every server, because `doctor` sees only the one that answered.
"""

ApiAddressInIpvsMode: Final = Kind("warning", Section.CLUSTER)
"""In IPVS mode, [workers cannot reach the API servers' address](api-address.md#limits). Keep their kubelets and
kube-proxy on another address, or change kube-proxy's mode. This is a warning under `doctor --api-address`, and a note
once the address is in use.
"""

ApiServerWithoutNode: Final = Kind("warning", Section.CLUSTER)
"""Only the node of an API server announces [their address](api-address.md). This server advertises an address that no
Node has in `status.addresses`, or that several have. Set its `--advertise-address` to its Node's InternalIP.
"""

ApiServerNotReady: Final = Kind("warning", Section.CLUSTER)
"""The node's API server refuses connections, or fails its `/readyz`.
[The address moves](api-address.md#a-server-is-not-ready) if another server is ready.
`kubectl --server=https://NODE-IP:6443 get --raw '/readyz?verbose'` names the failed check, which is usually etcd.
"""

LeftoverWebhook: Final = Kind("warning", Section.CLUSTER)
"""Nothing serves MetalLB's webhook, so Kubernetes refuses changes to the resources. Run the command in the finding."""
