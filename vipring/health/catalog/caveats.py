"""Findings about the reporter and likely mistakes, which cast doubt on "All is well"."""

from typing import Final

from vipring.health.catalog.kinds import Kind, Section, Subject

ReporterCannotWork: Final = Kind("warning", Section.REPORTER, caveat="the reporter may miss a node's death")
"""If a node dies now, its Pods may stay in their Services until Kubernetes notices. The reference says
[when this is a warning](status.md#when-a-finding-appears).

| Cause, or the code in `status --json` | Action |
|---|---|
| `scaled to zero`, `has no Pod` | Scale its Deployment up, or read the Deployment's condition `ReplicaFailure`. If you
  do not want the reporter, uninstall it. |
| `its Pod does not run`, `is not ready` | Run the command in the finding. |
| `does not answer through the API server` | It probably works, but `status` and `timeline` cannot see it. Let the API
  server reach its port 7472, and check its `--status-from`. |
| `it runs only on` | Run two replicas. If they share a node, delete one Pod, so that it starts elsewhere. This is not
  reported for the only control-plane node, whose death no reporter can report. |
| `no replica is left` | Start the node, or run `kubectl delete pod --force` for its Pods. |
| `a size limit is exceeded` | Delete needless Services or EndpointSlices of the named Pod or namespace.
  [Only it is affected](reporter.md#large-objects), so this is always a note. |
| `api` | Check the API server, the Pod's way to it, and the reporter's ClusterRole. |
| `policy` | Restore its ValidatingAdmissionPolicy and the binding. The reporter writes nothing while no policy confines
  it. |
| `writesRefused` | Check its right to patch `pods/status` and EndpointSlices, and any admission webhook. |
| `writesFail` | Its writes after a death kept timing out, or got a 429 or a server error. Check etcd, the API server
  and [other projects' webhooks](reporter.md#other-admission-webhooks). It is shown for ten minutes, or until such a
  write succeeds. |
| `noSpeakers` | Check the reporter's `--speaker-labels`. Let the reporter's Pods reach port 7472 of the nodes, and
  [allow them](http.md#restrict-access-to-status). A dead node has no vote, so with three nodes every speaker must
  answer. |
| `noQuorum` | Half of the nodes or more seem dead, so it may be cut off itself. If it names nodes, the death of one of
  them would lead to that. Restore the nodes or the network. With two nodes, check the way to the gateway. |
| `notInRing` | The ring does not have the named nodes' speakers, so it would not notice their death. Start them, or
  find with `vipring members` why they do not join. |
| `probesIntercepted` | A proxy accepts all its connections, so every node seems alive. Take its Pods out of the service
  mesh. They opt out of Istio and Linkerd by themselves. |
| `nodeUnreachable` | Let the reporter's Pods reach TCP port 7472 of the named nodes. |
| `podsUnreachable` | Let them reach the endpoint port of one Pod on each named node. A NetworkPolicy is the usual
  cause, whether it drops the probes or rejects them. |
| `cannotPublish` | The reporter still marks Pods. See [ResetsUnavailable](#resetsunavailable). |
"""

PodsMarked: Final = Kind("note", Section.REPORTER, caveat="some Pods are marked as not ready")
"""The reporter has found a node dead, and has marked its Pods as not ready. They get no new connections, and the
speakers may [reset their open ones](reporter.md#open-connections). The reporter removes the marks when the node answers
again. After a reboot, the kubelet does that. `vipring status --all` lists the Pods.
"""

ClassNotServed: Final = Kind("note", Section.PENDING, caveat="a Service has no address")
"""vipring serves the Services without a `loadBalancerClass`, or with `--lb-class` only that class. Kubernetes does not
let you change a Service's class, so create it again.
"""

PoolHostBits: Final = Kind(
    "note", Section.ADDRESSES, subject=Subject.CONFIG, caveat="a pool may have unintended addresses"
)
"""A CIDR always means its whole network. So `192.168.1.200/28` begins at `.192`, and `192.168.1.240/24` includes the
router's address. Write a range such as `192.168.1.200-192.168.1.215`. A Service loses its address if the corrected pool
lacks it.
"""

PoolOutsideSubnet: Final = Kind("note", Section.ADDRESSES, caveat="clients may not reach a pool")
"""Clients ask by ARP or NDP only for host addresses in their own subnet. Use free ones of the nodes' subnet, but not
its first or last, or use BGP. Ignore this if the router has an address in the pool's subnet on the nodes' segment.
"""

BgpPoolInSubnet: Final = Kind(
    "note", Section.ADDRESSES, caveat="hosts in the nodes' subnet cannot reach a pool"
)
"""Hosts in that subnet ask by ARP or NDP, and use no router. Add an L2Advertisement, or move the pool out of the
subnet.
"""

NodeAddressInPool: Final = Kind("note", Section.ADDRESSES, caveat="an address cannot fail over")
"""A Service got a node's own address, which dies with that node. Use free addresses."""

ExternalIpNotAnnounced: Final = Kind("note", Section.ADDRESSES, caveat="an external IP is not announced")
"""vipring announces an address in `spec.externalIPs` only if it has assigned it. Ask for an address with the annotation
`metallb.io/loadBalancerIPs`. If a Gateway owns the Service,
[change the Gateway](services.md#a-gateway-with-a-fixed-address).
"""

OtherClassInPool: Final = Kind("note", Section.ADDRESSES, caveat="a pool address is not announced")
"""A Service with another `loadBalancerClass` has a pool address in its status. If its own load balancer announces the
address, take that out of the pool. Otherwise create the Service again with vipring's class, or
[change the Gateway](services.md#a-gateway-with-a-fixed-address) that owns it.
"""

MisspeltKey: Final = Kind(
    "note", Section.CLUSTER, subject=Subject.CONFIG, caveat="an annotation or label is ignored"
)
"""An annotation or label resembles one that vipring reads, or stands in the wrong place. It has no effect."""

ServiceTooLarge: Final = Kind("note", Section.CLUSTER, caveat="a Service is past a limit")
"""A Service has more labels, ports or endpoints than [the limits](scale.md#large-services) allow. It keeps its address,
and other Services are not affected.
"""

WritesUndone: Final = Kind("note", Section.CLUSTER, caveat="another program undoes some writes")
"""Another program keeps changing or deleting objects that vipring writes, so vipring
[corrects them only rarely](events.md#undone-writes). Every address keeps working. MetalLB's speakers delete vipring's
ServiceL2Status objects, even from another namespace and class. Ignore the note then, and read the owners in
`vipring status`. Otherwise look for the program in `kubectl get KIND NAME -o yaml --show-managed-fields`, and have it
ignore these objects or annotations. To end the pause at once afterwards, restart the named nodes' speakers, or else the
controller. If the note names `vipring-marked-pods`, act soon: without that ConfigMap's data, open connections to a dead
node's Pods get no reset.
"""

NodeWithoutSpeaker: Final = Kind(
    "note", Section.PROCESSES, subject=Subject.SPEAKER, caveat="a node has no speaker"
)
"""A taint keeps the speaker away, or the node is off. Connections that still pass that node are reset. If it should
announce, add a toleration to the speakers.

The finding also says whether new connections would
[avoid the node's Pods](../internals/relay.md#nodes-without-a-speaker) after its death. That needs the relay, and the
node must have answered each speaker's ping. A node that the speakers' node selector leaves out is named only if they
cannot watch it.
"""
