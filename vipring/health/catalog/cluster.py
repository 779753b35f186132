"""Findings of a cluster, a node or a ring that is down or out of reach. They can explain most others."""

from typing import Final

from vipring.health.catalog.kinds import Kind, Section, Subject

_OF_NO_API: Final = ("SpeakerNotReady", "ControllerNotReady", "NoLeader")
_OF_A_DEATH: Final = ("SpeakerUnreachable", "NoLeader", "AddressNotAnnounced")
_OF_A_SPLIT: Final = ("TwoOwners", "AddressNotAnnounced", "WritesUndone")
_OF_A_CUT: Final = (*_OF_A_SPLIT, "AddressConflict")

ClusterUnreachable: Final = Kind("error", Section.CLUSTER, blind=True)
"""Check your kubeconfig and `--context`. Without the API server, run `vipring status --url http://NODE-IP:7472` on that
node.
"""

StatusUnavailable: Final = Kind("error", Section.CLUSTER, blind=True)
"""If no speaker answers, first check that the nodes run. Kubernetes is slow to notice that they are off. You need `get`
on `pods/proxy`. The API server must reach the nodes' port 7472, and [be allowed](http.md#restrict-access-to-status).
"""

NotInstalled: Final = Kind("error", Section.CLUSTER, blind=True)
"""[Install vipring](../guide/install.md), [migrate](migration.md) from MetalLB, or name the namespace with `-n`."""

CannotInstall: Final = Kind("error", Section.CLUSTER)
"""`doctor --pre` found an unmet [requirement](install.md#requirements), or a MetalLB to [migrate](migration.md) from.
"""

NodeDown: Final = Kind("warning", Section.PROCESSES, _OF_A_DEATH, subject=Subject.SPEAKER)
"""The node does not answer, and its addresses have moved. Check its power and its network, and whether
[its IP address has changed](#nodeaddresschanged). If it is off on purpose, give it
[the maintenance label](#maintenance). The finding ends when the node is back. If it is gone for good, run
`kubectl delete node NODE`, because it counts against the reporter's majority until then.

If the finding says *booting* or *frozen*, the node's kernel answers pings. After a boot, wait for the speaker.
Otherwise, the usual causes are a hung disk and a lack of memory. Until Kubernetes has lost the Node too, it may be only
the speaker that hangs.

If another node's speaker answers at its IP address, the machine has been renamed or has moved to another cluster, or
two machines share the address. Delete a Node that will not return, and give each cluster its own `memberlist` Secret,
so that their rings cannot merge.
"""

NodeAddressChanged: Final = Kind("warning", Section.PROCESSES, _OF_A_DEATH, subject=Subject.SPEAKER)
"""The node has a new IP address, and its speaker still uses the former one. Delete the speaker's Pod, and give the node
a fixed address. Until the kubelet has put the new address into the Node, the finding is `NodeDown` or `SpeakerSilent`.
Restart the kubelet then, and check its `--node-ip`.
"""

DeadEndpoints: Final = Kind("error", Section.PROCESSES)
"""New connections fail, because a Service has ready endpoints on a dead node. Kubernetes removes them when it
[notices the death](../guide/node-failure.md#what-happens-step-by-step), unless the Service has
`publishNotReadyAddresses`. If the finding stays, bring the node back, or delete its Node object if it is gone for good.
For the next time, [turn the reporter on](reporter.md#turn-on-the-reporter), or see
[why it spared these Pods](reporter.md#which-pods-are-marked).

If the node had the Service's only Pod, Kubernetes
[replaces it after minutes](../guide/limits.md#a-single-replica-is-down-for-minutes). For a Deployment, these commands
start a new one at once:

```
kubectl cordon NODE
kubectl delete pod POD -n NAMESPACE --wait=false
```

**That is safe only if the node is really off, or if the Pod may run twice.** A node that is paused or cut off still has
the old Pod. It does not help a StatefulSet, or a Pod whose volume is tied to that node. When the node is back, run
`kubectl uncordon NODE`. For the next time, see [`SingleNodeService`](#singlenodeservice).

The relay usually avoids such endpoints, but [not in every case](relay.md#when-a-node-dies). The reference says
[when this finding appears](status.md#when-a-finding-appears).
"""

SpeakerAbsent: Final = Kind(
    "warning", Section.PROCESSES, ("SpeakerUnreachable", "AddressNotAnnounced"), subject=Subject.SPEAKER
)
"""The alerts with this finding also fire for a node that stays off, which `vipring status` reports as
[NodeDown](#nodedown).

The speaker's Pod is missing or does not start. [Look up Kubernetes' message](#no-speaker-starts).
"""

NodeRebooting: Final = Kind(
    "note",
    Section.PROCESSES,
    ("SpeakerRestarting",),
    subject=Subject.SPEAKER,
    caveat="a node keeps rebooting",
)
"""The node has rebooted at least three times in 30 minutes. It takes its addresses back after each boot, so every
further crash breaks their connections. If the reboots were not intended, check its power supply and its watchdog, and
read `journalctl -b -1 -e` on it. Until the repair, run `kubectl label node NODE vipring.io/maintenance=true`, and drain
it.
"""

SpeakerRestarting: Final = Kind("warning", Section.PROCESSES, subject=Subject.SPEAKER)
"""Read the end of `kubectl logs -n metallb-system POD --previous`. For a Pod that has never run, see
[No speaker starts](#no-speaker-starts).

| Symptom | Action |
|---|---|
| `cannot listen`, `bind:` | Stop the program on port 7472 or 7946, often an old MetalLB. |
| `Unix sockets are refused` | See [AppArmor](#apparmor-and-selinux). |
| `responderStandsStill`, failed liveness probes | Reduce the node's load, and remove any CPU limit from the speaker. |
"""

RingOff: Final = Kind(
    "warning",
    Section.PROCESSES,
    ("SpeakerUnreachable", "RingPartitioned", "TwoOwners", "ResetsUnavailable"),
    subject=Subject.RING,
)
"""Nobody takes over a dead node's addresses. Restore the `METALLB_ML_` variables of the manifest."""

RingSecretMismatch: Final = Kind(
    "warning", Section.PROCESSES, ("NodeIsolated", "SecretRotation", *_OF_A_SPLIT), subject=Subject.RING
)
"""Speakers with different secrets form separate rings, and cannot take over from each other. Delete the Pod that the
remedy names, so that a new one reads the Secret.

The finding names the node that differs from the majority. The remedy names the Pods that differ from the Secret, and
those can be the majority. For that comparison you need the right to `get` the Secret. Without it, the remedy can only
name the minority's Pod. To change the secret without a split,
[rotate it](../guide/routine-tasks.md#rotate-the-memberlist-secret).
"""

NodeIsolated: Final = Kind(
    "error", Section.PROCESSES, ("SpeakerUnreachable", *_OF_A_CUT), subject=Subject.RING
)
"""The node reaches the API server, but no other node. It [announces addresses that others own](failover.md#detection),
and cannot forward to their Pods. Check its switch port for port isolation, a private VLAN or a filter.

Shut the node down until its network is repaired. Maintenance does not help, because a lone node announces in
maintenance too.
"""

RingPartitioned: Final = Kind("warning", Section.PROCESSES, _OF_A_CUT, subject=Subject.RING)
"""Speakers cannot reach each other, and no single node explains it. Check the network between them. Each side of a
partition announces every address.
"""

SpeakerUnreachable: Final = Kind("warning", Section.PROCESSES, _OF_A_CUT, subject=Subject.RING)
"""Open TCP and UDP port 7946 in the named node's firewall, in both directions. A closed TCP port can take minutes to
show.
"""

NodeFault: Final = Kind("warning", Section.PROCESSES, subject=Subject.SPEAKER)
"""The node runs, but [cannot pass packets between the clients and the Pods](failover.md#a-living-node-has-a-fault).
Other nodes take over its addresses if they can. Repair it all the same, because a move does not bring its own Pods
back. The addresses return by themselves.

| The finding says | Usual cause | Remedy |
|---|---|---|
| Forwarding is off | A file in `/etc/sysctl.d`, or a hardening tool | Set the sysctl that the finding names, and
  correct that file. |
| The default route has gone | A restart of the network, or a DHCP lease without a router | Restore the route. If it is
  gone on purpose, delete the speaker's Pod on that node, which then forgets it. |
| It reaches no Pod on another node | The network plugin's interface has gone, such as `flannel.1` after a restart of
  the network | Restart the plugin's Pod there. On k3s, restart k3s. |

The finding is only a note if the evidence does not point at the node, and nothing moves then. If all nodes have that
note about their Pods, a NetworkPolicy may drop the probes, which does no harm.
"""

KubeProxyRulesLost: Final = Kind(
    "warning",
    Section.PROCESSES,
    ("RelayUnavailable", "ResetsUnavailable", "ApiServerUnreachable", *_OF_NO_API),
    subject=Subject.SPEAKER,
)
"""The node [forwards to no Service](../internals/failover.md#kube-proxys-rules-are-lost). Restart kube-proxy on
it, with the command that the finding shows. On k3s, restart k3s. In nftables mode, kube-proxy does not notice the loss
by itself. The finding is an error only while the node keeps addresses.

The usual cause is `flush ruleset` in `/etc/nftables.conf`, which runs at each reload of the firewall. Make that file
flush only its own tables. The network plugin may have lost rules too, so restart it if Pods still have trouble.
"""

StartedWithoutApi: Final = Kind(
    "warning", Section.CLUSTER, ("ApiServerUnreachable", "PodStarting", *_OF_NO_API), subject=Subject.ALL
)
"""A speaker needs the API server to start, and announces nothing until then. If all have restarted, every address is
down. Restore the API server. If it is reached through a LoadBalancer address, point the nodes at it directly. If only a
booted node has the finding, check [its clock](#apiserverunreachable), and its kube-proxy or
[the replacement](../internals/failover.md#the-wait-for-a-service-proxy), which serves the API server's
ClusterIP.
"""

ApiServerUnreachable: Final = Kind("warning", Section.CLUSTER, _OF_NO_API, subject=Subject.ALL)
"""Addresses keep working and still fail over, but new Services wait. The remedy depends on the error:

| Error | Remedy |
|---|---|
| No answer, or a status from 500 | Start the API server, or repair the path to it. **Do not restart speakers:** they
  own no addresses until it returns. Read the [logs](logs.md) on the nodes. |
| The certificate is refused | Check the node's clock, then the API server's certificate and the cluster's CA. Do not
  restart speakers. |
| 401 | The Pods' tokens are invalid, as after their ServiceAccount was created again or the signing key was changed.
  Replace the Pods with the finding's commands. The speakers' rolling restart stops at the first one if new tokens are
  rejected too. |
| 403 | Apply vipring's roles and their bindings again. No restart is needed. |

If a certificate `is not yet valid` or `has expired`, check the node's clock. The finding gives its time if that differs
from your machine's by more than two minutes. A node without a battery can boot with an old date. The speaker recovers
once the clock is correct.
"""
