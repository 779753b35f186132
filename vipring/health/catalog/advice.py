"""Findings that give advice, or tell of planned work and passing states."""

from typing import Final

from vipring.health.catalog.kinds import Kind, Section, Subject

ApiServerCheckOff: Final = Kind("note", Section.CLUSTER)
"""The speaker cannot [check its own API server](api-address.md#a-server-is-not-ready), so it leaves the address to a
ready server. Without one, the address leaves a sick server only when Kubernetes has noticed the fault. After HTTP 403,
let the speakers' ServiceAccount `get` the `nonResourceURLs` `/readyz`, as Kubernetes' ClusterRole
`system:public-info-viewer` does by default. If the certificate is refused, give that server one from the cluster's CA
that includes the ClusterIP of `default/kubernetes`.
"""

ReporterOff: Final = Kind("note", Section.REPORTER)
"""The relay protects only [external traffic to LoadBalancers](../guide/node-failure.md#what-happens-step-by-step), and
in some clusters [not even that](#secondchoiceoff). Behind an ingress controller, some requests fail until Kubernetes
notices a node's death. [Turn the reporter on](reporter.md#turn-on-the-reporter), or ignore this note.
"""

ResetsOff: Final = Kind("note", Section.REPORTER)
"""The reporter moves new connections away from a dead node. Open connections to its API server and marked Pods still
hang, because these speakers do not [reset them](reporter.md#open-connections). With the chart, set
`reporter.resetConnections=true`. With plain manifests, give the speakers `--reset-connections`. If you have turned the
resets off on purpose, ignore this note.
"""

PingBlocked: Final = Kind("note", Section.PROCESSES, subject=Subject.RING)
"""Failover works, but a short stall can move addresses. Allow ICMP echo between the nodes. Speakers try again every
minute.
"""

SpeakerNotTolerated: Final = Kind("note", Section.PROCESSES, subject=Subject.RING)
"""The node was tainted after its speaker had started. The next update removes that speaker, unless you add a
toleration.
"""

ConfigUnused: Final = Kind("note", Section.CLUSTER, subject=Subject.CONFIG)
"""The cluster has a ConfigMap and resources, and [only one of them is active](configmap.md#when-both-sources-exist)."""

CpuLimit: Final = Kind("warning", Section.PROCESSES)
"""A throttled speaker is taken for dead. Remove the limit from the DaemonSet, or from the namespace's LimitRange."""

MixedVersions: Final = Kind("note", Section.PROCESSES, subject=Subject.RING)
"""This is normal during an update. One that has stopped has the finding [`UpdateStuck`](#updatestuck)."""

SingleNodeService: Final = Kind("note", Section.ADDRESSES)
"""One node's death takes the Service down. If its Pods are stateless,
[run replicas on several nodes](../guide/websites.md#1-run-replicas-on-several-nodes). With
[`tolerationSeconds: 10`](ingress.md#a-single-replica), a single stateless Pod is replaced after about one minute. If it
is a LoadBalancer, also let its advertisement select several nodes.
"""

SingleIngressReplica: Final = Kind("note", Section.ADDRESSES)
"""An ingress or Gateway controller has one replica. If its node dies, Kubernetes
[replaces it after minutes](../guide/limits.md#a-single-replica-is-down-for-minutes). Until then, either nothing accepts
requests, or the controller's proxies keep sending them to dead Pods.
[Run replicas on several nodes](../guide/websites.md#1-run-replicas-on-several-nodes). There are values for
[Traefik](ingress.md#replicas-of-traefik), [k3s](platforms.md#traefik-on-k3s), [ingress-nginx](ingress.md#ingress-nginx)
and [Envoy Gateway](ingress.md#envoy-gateway). A Traefik that gets certificates by ACME itself must stay single.
"""

CordonedNodeAnnounces: Final = Kind("note", Section.PROCESSES)
"""A reboot would break even the newest connections. Unless the node is meant to serve, set
[`--cordon-is-maintenance`](operate.md#reboot-a-node) on all speakers.
"""

RouterRefusesRestart: Final = Kind("note", Section.BGP, subject=Subject.BGP)
"""After a speaker's restart or an edit of the BGPPeer, the router refused new sessions for about as long as it keeps
stale routes. On FRR, list each node in place of [`bgp listen range`](bgp.md#frr-with-a-listen-range). On BIRD, set
[`error wait time`](bgp.md#bird-refuses-a-node-after-a-failure). Ignore the note if you added the node to the router
during that time. It ends with the session.
"""

SlowBgpFailover: Final = Kind("note", Section.BGP)
"""The peer has neither BFD, floating next hops nor a hold time below 30 s, so its router keeps using a dead node.
[Choose one of them](bgp.md#choose-how-to-fail-over). Only `vipring doctor` shows this note. It is absent with floating
next hops, although those do not help a Service of policy Local without spreading.
"""

PoolAlmostFull: Final = Kind("note", Section.PENDING)
"""Extend the IPAddressPool before new Services have to wait. Small pools and
[pools of fixed addresses](metrics.md#alerts) are not reported.
"""

Maintenance: Final = Kind("note", Section.PROCESSES, subject=Subject.SPEAKER)
"""A node in maintenance hands its addresses to other nodes, and keeps carrying its open connections.

* To begin a maintenance, run `kubectl label node NODE vipring.io/maintenance=true`. The guide has
  [all steps up to the reboot](../guide/routine-tasks.md#take-a-node-out-for-maintenance).
* To end it, run `kubectl label node NODE vipring.io/maintenance-`, and uncordon the node. A forgotten label makes that
  node's death look planned.

The finding describes planned work, so nothing needs repair. It says which of these applies:

* The node is in maintenance, and may still announce addresses or carry connections.
  `vipring status --wait-drained NODE` waits until it does neither.
* The node is in maintenance, and is off. The faults that a reboot causes on such a node are notes too, and
  `vipring status --wait` waits for their end.
* Its Node was deleted. Kubernetes removes its Pods in about a minute.
"""

SecretRotation: Final = Kind("note", Section.PROCESSES, subject=Subject.RING)
"""A [rotation of the secret](../guide/routine-tasks.md#rotate-the-memberlist-secret) is under way. The note appears
when the first speaker has read the new secret, and ends when none accepts the former one.

If a speaker still lacks the new secret after three minutes, the finding is a warning. Start that node's kubelet, or
delete the speaker's Pod, before the speaker [loses contact with the others](#ringsecretmismatch).
"""

PrefixKeysInUse: Final = Kind("note", Section.PROCESSES, subject=Subject.RING)
"""The named Pod runs MetalLB before 0.16.2 or vipring before 0.12, or it has another image and is not in the ring. For
its sake, the speakers accept [keys that are only the secret's beginning](../internals/ring.md#keys). That is normal
during an upgrade or a move. Those keys expire ten minutes after the last such Pod has gone.

If the note stays, finish the rollout. If the Pod's node is gone for good, delete its Node. A former secret that has the
same first 16 bytes is valid meanwhile, so always rotate to a random one.
"""

PodStarting: Final = Kind(
    "note", Section.PROCESSES, passing=True, subject=Subject.SPEAKER, headline="No speaker is ready yet"
)
"""Wait. A Pod is starting or ending. This is a warning while no speaker is ready, as during an installation."""

ServiceStarting: Final = Kind("note", Section.PENDING, passing=True)
"""Wait. The Service is new."""

AddressMoving: Final = Kind("note", Section.ADDRESSES, passing=True)
"""Wait. The new owner is taking over."""

NotChecked: Final = Kind("note", Section.CLUSTER, blind=True)
"""A check lacked its data, usually for want of [a permission](commands.md#rights), which the finding names. It has not
passed. If that check can find a fault, the finding is a warning, and the exit status is 2 unless another check has
found one.
"""
