"""Findings of a Service that has no address, or whose address does not work as it should."""

from typing import Final

from vipring.health.catalog.kinds import Kind, Section, Subject

UnknownPool: Final = Kind("error", Section.PENDING, subject=Subject.ALLOCATION)
"""The annotation `metallb.io/address-pool` names a pool that vipring does not know.
[Correct it, or create the pool](#the-service-stays-pending).
"""

PoolExhausted: Final = Kind("error", Section.PENDING, subject=Subject.ALLOCATION)
"""[Extend the IPAddressPool](#the-service-stays-pending). `vipring plan --live` shows its usage."""

ServicePending: Final = Kind(
    "error", Section.PENDING, caveat="a Service lacks an address", subject=Subject.ALLOCATION
)
"""The Service has no address, or only one of its two. [Look up the controller's message](#the-service-stays-pending).
"""

AddressLost: Final = Kind("warning", Section.PENDING, caveat="a Service has lost its address")
"""An edit has taken an address from a Service. This is a warning during the grace period, and a note afterwards. To
[get the address back](services.md#a-service-has-lost-its-address), first restore the pool, and only then request the
address by annotation. The finding says if another Service has taken it meanwhile. If the change was meant, update DNS
records and firewall rules. The note ends after an hour, once the Service has the address again or requests another, or
when the leading controller changes.
"""

DuplicateAddress: Final = Kind("error", Section.ADDRESSES)
"""Two Services have one address, and kube-proxy sends each port's traffic to only one of them. If one has it in
`spec.externalIPs` or under another class, change that Service, or request another address for the other. vipring moves
neither by itself. An external IP on other ports is only a note. If both got the address from vipring, see
[ControllerStale](#controllerstale).
"""

AddressConflict: Final = Kind("error", Section.ADDRESSES, ("ConnectionFailed",))
"""Another machine answers for a Service's address, and `vipring explain ADDRESS` shows its MAC address. A silent one is
found only after up to five minutes. The finding says whether the cluster waits for that machine, or
[both answer](../internals/layer2.md#a-host-answers-before-the-address-is-announced). A waiting cluster takes
the address about 10 s after the machine has given it up, as in
[a move from an old cluster](operate.md#move-addresses-from-an-old-cluster-or-host).

Find the MAC address in your switch or DHCP server, and remove the IP address from that machine. If it answers for every
address, disable its proxy ARP. Take the address out of the pool only if that machine must keep it, because the Service
then loses it. A speaker of another cluster counts as another machine. One of this cluster with another secret is a
[RingSecretMismatch](#ringsecretmismatch).

If the finding names a node and its interface, another program has left the address there, such as kube-vip or
keepalived. That node then draws the traffic, which fails under the policy Local unless it has a Pod. Stop the program,
and run the finding's `ip address delete` on that node. Speakers [ignore the copies that do no
harm](../internals/layer2.md#the-address-is-on-a-nodes-interface).
"""

TwoOwners: Final = Kind("error", Section.ADDRESSES)
"""If the finding names a handover, the former owner has not heard its successor, usually because they are on
[different segments](layer2.md#nodes-at-another-site). It then lets go after 75 s. Otherwise the speakers disagree on
the owner. Compare their views with `vipring explain SERVICE --node NODE`, and check `kubectl get daemonset -A` for a
leftover MetalLB.
"""

NoEndpoints: Final = Kind("error", Section.ADDRESSES, caveat="a Service has no Pods")
"""If the finding names nodes that are down, start them. Otherwise compare the Service's selector with the Pods' labels,
and check their readiness. Without any endpoint, as when scaled to zero, this is only a note.
"""

ServiceNotAnnounced: Final = Kind("error", Section.ADDRESSES)
"""The Service has an address, but no node may announce it. [Look up the cause](#nobody-announces-the-address), which is
most often a missing advertisement.
"""

AddressNotAnnounced: Final = Kind("error", Section.ADDRESSES, caveat="a router lacks some routes")
"""A node should announce the address, but does not. The finding quotes the reason:

<!-- make generate writes: remedies Owner -->
<!-- end -->

`vipring explain` describes the state of one address in more detail:

| `vipring explain` prints | Action |
|---|---|
| `owner nobody`, `by BGP from no node` | Look up [each node's reason](#why-a-node-does-not-announce). Usually no
  endpoint is ready. |
| `not announcing: conflicted`, `has the address too` | Resolve the [address conflict](#addressconflict). |
| `not announcing: asking` | Check [the owner's link](#linkcheckfailed). |
| `not announcing: held` | Wait. The previous owner still answers. |
| `its own speaker considers … the owner` | Check [connectivity between speakers](#speakerunreachable). |
| `only the owner's speaker knows` | Query the owner with `--node`. |
| `Nobody answers ARP for it` | Add an L2Advertisement, or use addresses outside the nodes' subnet. |
| `announcing on eth0` | [Check the network](#check-the-wire-with-arping-and-tcpdump). |
"""

HandoverPending: Final = Kind("warning", Section.ADDRESSES)
"""Another node was elected over 10 s ago, and has not taken the address. The former owner still answers, so clients are
served while it runs. The finding says why. Usually the successor [has lost the API server](#apiserverunreachable).
"""

OwnerOutsideSubnet: Final = Kind("warning", Section.ADDRESSES)
"""The owner is not on the segment where clients ask for the address, but other nodes are. Copy the finding's
`nodeSelectors` into the L2Advertisement, as for [nodes at another site](layer2.md#nodes-at-another-site). It is an
error once `doctor --connect` gets no answer.

* When such a node joins, the former owner still serves the clients for 75 s. Only then do they lose the address.
* The finding has the nodes' names. If `kubectl get nodes -L kubernetes.io/hostname` shows other values, use those.
* The [legacy ConfigMap](configmap.md) cannot select nodes for layer 2. Apply the output of `vipring convert --live`
  first, and delete the ConfigMap.

In [some clusters](status.md#when-a-finding-appears), only `vipring doctor --connect` finds this fault.
"""

IpModeProxy: Final = Kind("error", Section.ADDRESSES)
"""The Service's status has `ipMode: Proxy`, so kube-proxy has no rules for the address. vipring never writes that
value. `kubectl get service NAME -o yaml --show-managed-fields` shows who did. Stop that controller, and run the command
in the finding.
"""

ConnectionFailed: Final = Kind("error", Section.ADDRESSES)
"""The address is announced, but a TCP connection fails. The finding says how it ended, and lists the causes that
[fit the evidence](status.md#how-it-locates-a-fault), each with its remedy.

| Ending | Usual causes |
|---|---|
| `no ARP answer`, `no NDP answer` | The owner may be on [Wi-Fi](layer2.md#wi-fi), in another VLAN, or at
  [another site](layer2.md#nodes-at-another-site). A switch or hypervisor may drop its replies as spoofed. If your
  machine uses a gateway for the address, the gateway may be silent. |
| `host unreachable, says ADDRESS` | A router with that address probably got no ARP or NDP answer, for the causes above.
  If a node says so, it cannot reach the Pod. |
| `host unreachable` | Your system does not tell who gave up. See both rows above. |
| `unreachable, says ADDRESS` | That router has no route to the pool. If it is a BGP peer, let its inbound filter accept
  the pool. FRR needs a route-map or `no bgp ebgp-requires-policy`. For layer 2, take the pool from the nodes' subnet. |
| `rejected by the firewall of …` | A rule there rejects forwarded packets. On a node, accept packets to the Pods'
  network in each forward chain. |
| `refused` | Set the `targetPort` to the port on which the application listens, and let it listen on more than
  127.0.0.1. A firewall or NetworkPolicy may also reject the connection, or another machine may have the address. |
| `timed out` | Let the nodes' firewalls forward packets to the Pods' network, and let a NetworkPolicy admit the clients
  to the Pods' port. A router may also lack the route, kube-proxy may be broken, or the status may have
  [`ipMode: Proxy`](#ipmodeproxy). An ARP cache may have an old entry. Behind a router, a missing ARP answer can look
  the same. |
| `6 of 18 timed out` | Some endpoints may be broken or on a [dead node](#deadendpoints). A node with a share of a
  spread address may fail to forward clients' packets. The owner's address may be on a bridge, as described below. |

**If only the Pods on the owner answer, check whether the node's address is on a Linux bridge**, as on a host of virtual
machines. With routed Pods and `net.bridge.bridge-nf-call-iptables=1`, connections to other nodes' Pods can fail, also
through the NodePort. ARP works, so `vipring status` finds nothing, and the one connection of `doctor --connect` may
succeed. Setting that sysctl to 0 cures it, but network plugins that put Pods on a bridge need it. With such a plugin,
use [`nodeSelectors`](resources.md#l2advertisement) to keep the addresses off this node.

To tell the causes apart, [follow the packets](#check-the-wire-with-arping-and-tcpdump).
"""

AddressFlapping: Final = Kind("warning", Section.ADDRESSES, past=True)
"""A node has failed three times in 15 minutes while it owned addresses: it stopped answering, lost a link, or its
speaker stalled. `vipring timeline` gives each move's cause.

[Put the node into maintenance](../guide/routine-tasks.md#take-a-node-out-for-maintenance). That keeps addresses off it,
and clears its count, so the finding and the alert end at once. Then [read its log](logs.md#patterns), and remove its
[CPU limit](#cpulimit) or its [packet loss](#packetloss). If virtual machines pause for snapshots, set the chart's
`speaker.extraArgs: [--fast-lane-misses=15]`. That flag makes speakers wait 1.5 s.

The speakers that take over keep the count, and lose it when they restart. A speaker that sees fewer than half of the
speakers alive blames nobody, because it is probably cut off itself.
"""

AnnotationIgnored: Final = Kind("warning", Section.PROCESSES, subject=Subject.CONFIG)
"""Correct or remove the annotation. On an IPAddressPool or a BGPPeer, it keeps its last valid value. For next hops on
the ConfigMap, only running processes keep that. Otherwise, and after a restart, it counts as absent.
"""

NotSpread: Final = Kind("warning", Section.PROCESSES)
"""The Service works, but some nodes take no part in [spreading](spread.md#requirements), or its namespace is past a
[limit](spread.md#limits).
"""
