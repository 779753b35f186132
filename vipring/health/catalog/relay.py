"""Findings of a relay or of resets that are off, or that miss some connections."""

from typing import Final

from vipring.health.catalog.kinds import NO_POD_AVOIDANCE, NO_RELAY, NO_RESETS, Kind, Section, Subject

OtherProxy: Final = Kind(
    "note",
    Section.PROCESSES,
    ("RelayUnavailable", "ResetsUnavailable"),
    subject=Subject.RING,
    caveat=NO_RELAY,
)
"""[Another proxy](platforms.md#ebpf-proxies) does kube-proxy's work, so these nodes
[get no relay](../guide/limits.md#some-networks-and-plugins-get-no-relay). After a node's death, some new connections
fail until Kubernetes notices, unless [the reporter](reporter.md#turn-on-the-reporter) marks its Pods. Open connections
to a dead node [are not reset](#resetsunavailable). If the finding names the interface `bpfin.cali`, the speaker
[cannot see whether Calico runs](../internals/relay.md#other-proxies). If you have removed Calico, delete that interface
or reboot the node.
"""

RelayUnavailable: Final = Kind(
    "note", Section.PROCESSES, ("ResetsUnavailable",), subject=Subject.RING, caveat=NO_RELAY
)
"""These nodes [get no relay](../guide/limits.md#some-networks-and-plugins-get-no-relay), and connections to a dead node
are not reset. After a node's death, some new connections fail until Kubernetes notices, unless
[the reporter](reporter.md#turn-on-the-reporter) marks its Pods. Meet the relay's [requirements](relay.md#requirements).
"""

RelayOff: Final = Kind("note", Section.PROCESSES, subject=Subject.RING, caveat=NO_RELAY)
"""These nodes [get no relay](../guide/limits.md#some-networks-and-plugins-get-no-relay), and connections to a dead node
are not reset. [Turn the relay on](relay.md#turn-it-on-or-off).
"""

FirstDatagramsLost: Final = Kind("note", Section.PROCESSES)
"""A Service has ready endpoints on a dead node. The relay drops the first datagram of a UDP flow that would go there.
QUIC and WireGuard send it again. If each datagram of your protocol stands alone,
[name its port](relay.md#udp-and-sctp).
"""

SecondChoiceOff: Final = Kind(
    "note", Section.PROCESSES, ("ResetsUnavailable",), subject=Subject.RING, caveat=NO_POD_AVOIDANCE
)
"""Moves keep open connections. But in [IPVS mode](platforms.md#kube-proxy), some new connections go to
[a dead node's Pods](../guide/node-failure.md#what-happens-step-by-step), unless the Service has the traffic policy
Local. Run kube-proxy in another mode. In iptables mode it leaves its IPVS Services behind, and the finding stays. So
reboot the node then, or run `ipvsadm --clear` and `ip link delete kube-ipvs0` on it. `ipvsadm --clear` also removes the
IPVS Services of other programs, such as keepalived. [Spread no Service](spread.md#limits) until all nodes have changed.
"""

ResetsUnavailable: Final = Kind(
    "note",
    Section.PROCESSES,
    subject=Subject.RING,
    caveat="connections to a dead node can hang",
    mention=NO_RESETS,
)
"""These speakers have `--reset-connections`, but cannot [reset connections](reporter.md#open-connections) to a dead
node's API server and marked Pods. Such a connection hangs until its client's timeout. Remove the cause that the finding
names. If you cannot, give the clients
[timeouts or TCP keepalives](../guide/limits.md#some-connections-hang-instead-of-being-reset).

The resets need the ring, the relay, and kube-proxy in nftables or iptables mode.

If the finding names the reporter, only the connections to marked Pods are affected. The reporter still marks Pods, but
cannot tell the speakers their addresses. Apply the chart or `reporter.yaml` again, for the ConfigMap
`vipring-marked-pods` with its Role and policy. With `rbac.create=false`, grant `list`, `watch` and `patch` on it
yourself. Check any admission webhook for ConfigMaps.
"""

ResetsLimited: Final = Kind(
    "note", Section.PROCESSES, subject=Subject.RING, caveat="connections to a dead node can hang"
)
"""The relay works, but its [resets](relay.md#it-resets-connections-to-a-dead-node) miss connections on these nodes.
Such a connection hangs until its client's timeout. If you cannot remove the cause, give the clients
[timeouts or TCP keepalives](../guide/limits.md#some-connections-hang-instead-of-being-reset).

| Code in `status --json` | What gets no reset | Action |
|---|---|---|
| `ConntrackUnreadable` | Every connection that the node forwards to a dead node, also through a LoadBalancer. If the
  node itself dies, its idle clients that are older than 25 minutes. | Run `modprobe nf_conntrack_netlink`, and list
  that module in a file of `/etc/modules-load.d/`. The speaker needs no restart. |
| `Flowtable` | An idle client whose connection is offloaded, also through a LoadBalancer. By default, the offload ends
  30 s after the last packet. | `nft list flowtables` shows whose it is. Calico's setting is
  `nftablesFlowTableOffload`. |
| `CiliumDatapath` | With `--reset-connections`, a Pod's connection to a marked Pod, if Cilium forwards it past
  conntrack. Its default tunnel mode does. | vipring has no remedy. If Cilium has been removed, delete its interface
  `cilium_host`. |
"""

ClientListFull: Final = Kind(
    "note", Section.PROCESSES, subject=Subject.RING, caveat="connections to a dead node can hang"
)
"""These nodes keep lists of other nodes' clients, so that idle ones
[get a reset](relay.md#it-resets-connections-to-a-dead-node) when their node dies. The lists of the named namespaces
have no room left. Clients beyond them would hang after that death until they send, as with MetalLB. Nothing is wrong
while all nodes live. The note ends about 11 minutes after the last client was refused.

| `relay.client_list_budget` in `/status` | Room | Action |
|---|---|---|
| `KubeProxyReadsLists` | All lists of a node share 2,000 connections equally. In nftables mode, this kube-proxy reads
  every one at each sync. | Upgrade kube-proxy to 1.33.11, 1.34.7, 1.35.4 or later. The lists grow within five minutes.
  iptables mode needs no budget either. |
| `KubeProxyVersionUnknown` | The same, as a precaution. | The speaker reads the version from kube-proxy's metrics, on
  port 10249 of `127.0.0.1`, `::1` or the node's address. Set `metricsBindAddress` accordingly. |
| Empty | 65,535 connections for each namespace and IP family | Look for a flood of SYNs. Otherwise give the clients
  [timeouts or TCP keepalives](../guide/limits.md#some-connections-hang-instead-of-being-reset). |
"""

AddressUnprotected: Final = Kind(
    "note", Section.PROCESSES, caveat="a move of some addresses breaks their connections"
)
"""The relay runs, but a move of these addresses resets open connections. The finding names the missing
[requirement](relay.md#requirements):

| Cause | Usual reason |
|---|---|
| It has no relay group on the announcing interface | That interface has another subnet, and no advertisement names it.
  Or the Nodes list only a tunnel's or a loopback's address. |
| No other Node lists an address on the owner's segment | The nodes are behind different routers. |
| Relayed probes get no answer from any neighbour, or from the next owner | A switch or firewall filters source
  addresses. |
| Packets of clients on a secondary network are dropped | A strict reverse path filter. |
| The advertising nodes lie on several segments | With BGP, each rack has its own subnet. The relay does not cross a
  router, so a connection breaks if it is rehashed to another rack. Select one rack in the BGPAdvertisement's
  `nodeSelectors`, or use resilient hashing. The first also makes the address depend on that rack. |

For an address outside the nodes' subnets, every interface counts. Name the clients' one in the L2Advertisement's
`interfaces`. If only BGP should advertise the address, leave its pool out of the L2Advertisement's `ipAddressPools`
instead.
"""
