"""Findings of controllers and speakers that cannot do their work, and of their BGP sessions."""

from typing import Final

from vipring.health.catalog.kinds import Kind, Section, Subject

ControllerAbsent: Final = Kind("warning", Section.PROCESSES, ("ServicePending",), subject=Subject.ALLOCATION)
"""New Services get no address. Check the controller's Deployment and Pods. If a Pod's node is down, run
`kubectl delete pod --force` for that Pod.
"""

NoLeader: Final = Kind("warning", Section.PROCESSES, ("ServicePending",), subject=Subject.ALLOCATION)
"""No controller holds the [Lease](operate.md#find-the-active-controller). Check their permissions."""

WritesCancelled: Final = Kind(
    "warning",
    Section.PROCESSES,
    ("ServicePending", "ServiceStarting"),
    subject=Subject.ALLOCATION,
    by_service=True,
)
"""The leader may write only while it renews its [Lease](operate.md#the-controllers-lease) in time, so these Services
wait for their status. Look for a slow etcd, or an admission webhook that times out, in the API server's log.
"""

ControllerStale: Final = Kind(
    "warning",
    Section.PENDING,
    ("ServicePending", "ServiceStarting"),
    subject=Subject.ALLOCATION,
    by_service=True,
)
"""For several seconds, the leader's Services have differed from the API server's, as after a restore of etcd. Delete
its Pod. The next leader lists all Services, and leaves a duplicate address to one of them. Announced addresses stay up
meanwhile.
"""

ControllerNotReady: Final = Kind("warning", Section.PROCESSES, subject=Subject.ALLOCATION)
"""[Look up the reason](http.md#readiness)."""

BfdDown: Final = Kind("warning", Section.BGP, ("ConnectionFailed",), subject=Subject.BGP, by_service=True)
"""If BFD was up before, look for packet loss. If it never starts, the log event `bfdProblem` gives the reason after
about 10 s. `vipring peers` also shows it while BGP is up.

| The error contains | What to do |
|---|---|
| `no packet from the peer` | Enable BFD on the router, and open the UDP ports 3784 and 4784. If
  [FRR has stalled](bgp.md#rare-limits), clear its BGP session with this node. |
| `and this side is passive` | Turn off passive mode on one side. |
| `but from 10.0.0.9` | Make the router send from `peerAddress` (FRR `update-source`, BIRD `local`). |
| `the peer's packets arrive, but` | Open the port towards the router, and check its minimum TTL. |
| `the peer sends to 10.0.0.12` | Correct the router's neighbour address, or set `sourceAddress`. |
| `TTL 64, and 254 is the least` | Remove `minimumTtl`. BIRD sends multihop packets with TTL 64. |
| `authentication, which is not supported` | Turn off BFD authentication on the router. |
| `UDP port 3784 cannot be opened` | Stop the node's other BFD daemon, or remove `bfdProfile`. |
| `the peer has ended the session` | Re-enable BFD on the router. |
"""

BgpSessionDown: Final = Kind(
    "warning", Section.BGP, ("ConnectionFailed",), subject=Subject.BGP, by_service=True
)
"""`vipring peers` shows each session's last error, and [the table of session errors](#a-bgp-session-stays-down) has the
fix for each. A few errors need more explanation:

| Last error | Explanation |
|---|---|
| `the peer closed the connection` | [BIRD](bgp.md#bird-refuses-a-node-after-a-failure) also does this after failures,
  and [FRR](#routerrefusesrestart) after restarts. |
| `BIRD refuses a node` | Set [`error wait time`](bgp.md#bird-refuses-a-node-after-a-failure). |
| `another BGP speaker`, `another connection from` | See
  [Calico or another BGP speaker on the nodes](bgp.md#calico-or-another-bgp-speaker-on-the-nodes). |
| `not clear on which interface`, `is down, or has no link-local IPv6 address`, `no router advertisement has come` | See
  [link-local addresses](bgp.md#link-local-addresses). The node's firewall must allow ICMPv6. |
| `no longer has the address` | Wait. The session restarts from the node's new address. |
| `BFD session down` | If BFD was up before, look for packet loss. If it never starts, see [BFD](#bfddown). |

If the session is established but clients get no answer:

1. Run `vipring explain`. The WHY NOT column says why a route is missing.
2. Check the router's table. It may filter the routes, or be unable to reach their
  [next hop](bgp.md#floating-next-hops).
3. [Capture TCP](#check-the-wire-with-arping-and-tcpdump) on a node. Check its return route to the client, and
  `rp_filter`.
"""

BootWait: Final = Kind(
    "note", Section.PROCESSES, ("SpeakerNotReady", "PodStarting"), passing=True, subject=Subject.SPEAKER
)
"""A booted node [waits](../internals/failover.md#a-node-boots) for kube-proxy, its replacement or the network
plugin. Check their Pods. Meanwhile it announces only what no other node can. The wait lasts at most 120 s. It takes
that long if a NetworkPolicy blocks the node's probes.
"""

SpeakerNotReady: Final = Kind("warning", Section.PROCESSES, subject=Subject.SPEAKER)
"""[Look up the reason](http.md#readiness)."""

UpdateStuck: Final = Kind("warning", Section.PROCESSES, subject=Subject.SPEAKER)
"""Kubernetes replaces no further speaker until the named node has a ready one. The other nodes keep their old speakers
meanwhile. The finding gives the reason, and the cause usually has a finding of its own.

| Reason | Action |
|---|---|
| `no BGP session yet` | Other speakers have a session that this one lacks. [Repair it](#bgpsessiondown), or leave the
  node out with the BGPPeer's `nodeSelectors`. |
| Another reason for being unready | [Look it up](http.md#readiness). |
| The Pod does not run, or does not answer | See [`SpeakerRestarting`](#speakerrestarting). |
| The speaker is down, or its Pod is stuck in Terminating | Start the node, or delete its Node object if it is gone for
  good. |
| Kubernetes has created no Pod, or does not see it as ready | Read the events in `kubectl describe` of the DaemonSet or
  the Pod. |

The update then goes on by itself. If the new version or its values are the cause,
[roll back](../guide/upgrade.md#roll-back).
"""
