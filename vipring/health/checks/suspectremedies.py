"""The remedy for each suspected cause of a failed test connection. Pure.

Each names the cause, what to change, and the command that confirms it if the evidence cannot. Several remedies must fit
on one screen together.
"""

import json
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from cluster.remedies.advice import Advice
from cluster.remedies.announcement import Placement
from cluster.text import few
from vipring.health.checks.suspects import Failure, Suspect
from vipring.health.wording.subnets import question

MOST_SUSPECTS: Final = 4
"""How many causes a remedy lists. The manual has the rarer ones."""


class Suspicion(NamedTuple):
    """A failure with its possible causes, the likeliest first."""

    failure: Failure
    suspects: tuple[Suspect, ...]


class _Words(NamedTuple):
    """The names that the remedies use, for the failures that one cause fits.

    `failure` is the first of them, which serves as the example in commands. The other fields cover them all.
    `nodes` are the suspected ones, whereas `owners` announce the addresses.
    """

    failure: Failure
    nodes: str
    ports: str
    owners: str

    @property
    def address(self) -> str:
        return self.failure.connection.address

    @property
    def node(self) -> str:
        return self.failure.connection.node

    @property
    def pool(self) -> str:
        return f"pool {self.failure.connection.pool}"

    @property
    def service(self) -> str:
        return f"Service {self.failure.service.key}"

    @property
    def namespace(self) -> str:
        return self.failure.service.key.partition("/")[0]

    @property
    def is_ipv6(self) -> bool:
        return ":" in self.address

    @property
    def question(self) -> str:
        return question(6 if self.is_ipv6 else 4)

    @property
    def router(self) -> str:
        """The BGP peer that sent the ICMP error, or else the first."""
        routers = self.failure.routers
        sender = self.failure.connection.reported_by
        return sender if sender in routers else next(iter(routers), "ROUTER")

    @property
    def target_port(self) -> str:
        """The targetPort as the Service has it."""
        ports = (port for port in self.failure.service.ports if port.protocol == "TCP")
        return next((str(port.target_port) for port in ports if port.target_port), "")

    @property
    def capture(self) -> str:
        """The command that shows the address's packets on a node.

        Without -p, it would turn a Wi-Fi chip's filter off.
        """
        resolution = " or icmp6" if self.is_ipv6 and self.failure.connection.unresolved else ""
        return f"`tcpdump -pni any host {self.address}{resolution}` on {self.node}"


def remedy_for(group: Sequence[Suspicion], nodes: Sequence[str] = ()) -> str:
    """Return the remedies for a group of failures, with the likeliest cause first.

    `nodes` are the suspected nodes. By default, they are those at which the connections may have ended.
    """
    ranked = [
        (rank, suspect, suspicion.failure)
        for suspicion in group
        for rank, suspect in enumerate(suspicion.suspects)
    ]
    fitting: dict[Suspect, list[Failure]] = {}
    for _, suspect, failure in sorted(ranked, key=lambda entry: entry[0]):
        fitting.setdefault(suspect, []).append(failure)
    remedies = [REMEDIES[suspect](_words(failures, nodes)) for suspect, failures in fitting.items()]
    if len(remedies) == 1:
        return remedies[0]
    numbered = " ".join(f"({place}) {remedy}" for place, remedy in enumerate(remedies[:MOST_SUSPECTS], 1))
    return f"These causes fit, the likeliest first. {numbered}"


def _words(failures: Sequence[Failure], nodes: Sequence[str]) -> _Words:
    suspected = nodes or sorted({node for failure in failures for node in failure.failing_nodes})
    numbers = sorted({failure.target.port for failure in failures if failure.target.port})
    ports = f"TCP port {few(map(str, numbers))}" if numbers else "the Service's targetPort"
    owners = sorted({failure.connection.node for failure in failures})
    return _Words(failures[0], few(suspected), ports, few(owners))


def source_ranges_remedy(failure: Failure) -> str:
    """Return the remedy for a Service whose loadBalancerSourceRanges may exclude the user's machine."""
    source = failure.connection.source
    entry = f"{source}/{128 if ':' in source else 32} or its network" if source else "its network"
    return (
        f"If this machine is meant to be a client, add {entry} to spec.loadBalancerSourceRanges of Service "
        f"{failure.service.key}. Otherwise, run doctor on a machine that is listed there."
    )


# The Service and its Pods


def _declared(words: _Words) -> str:
    return few(
        f"{number} ({name})" if name else str(number) for number, name in words.failure.target.declared
    )


def _set_target_port(words: _Words) -> str:
    declared = words.failure.target.declared
    value = str(declared[0][0]) if len(declared) == 1 else "the port on which the application listens"
    return (
        f"In the Service's spec.ports, set the targetPort of port {words.failure.connection.port} to {value}."
    )


def _unknown_port_name(words: _Words) -> str:
    declared = (
        f"They declare {_declared(words)}." if words.failure.target.declared else "They declare no TCP port."
    )
    return (
        f"The targetPort of {words.service} is the name {words.target_port}, which no port of its Pods has. "
        f"{declared} {_set_target_port(words)}"
    )


def _undeclared_port(words: _Words) -> str:
    return (
        f"The targetPort of {words.service} is {words.target_port}, but its Pods declare only {_declared(words)}. "
        f"{_set_target_port(words)}"
    )


def _not_listening(words: _Words) -> str:
    target = words.failure.target
    cure = (
        "only on localhost or IPv4, so configure it to listen on [::]"
        if words.is_ipv6
        else "only on 127.0.0.1, so configure it to listen on 0.0.0.0"
    )
    forward = f"kubectl port-forward -n {words.namespace} {target.pod or 'POD'} 8000:{target.port or 'PORT'}"
    return (
        f"The application does not listen on {words.ports} at its Pod's address. If it answers through `{forward}`, "
        f"it listens {cure}. Otherwise, set the targetPort of "
        f"{words.service} to the port on which it does listen."
    )


def _some_pods(words: _Words) -> str:
    return (
        f"Some Pods of {words.service} are ready, but do not accept connections. Give their container a "
        f"readinessProbe on {words.ports}, and narrow the Service's spec.selector if it also matches other Pods."
    )


def _admit_clients(words: _Words) -> str:
    """Advise a further policy, which opens none of the other Pods that the existing ones select.

    It is safe only for Pods that a policy selects already. For others, it would close all their remaining ports.
    """
    labels = json.dumps(words.failure.service.selector) if words.failure.service.selector else "POD-LABELS"
    port = words.failure.target.port or words.target_port or "TARGET-PORT"
    more = " List the Service's other target ports there too." if len(words.failure.service.ports) > 1 else ""
    if words.failure.target.partly_isolated:
        return (
            f"add `{{ports: [{{port: {port}}}]}}` to spec.ingress of one of these policies, "
            f"for all Pods that it selects.{more}"
        )
    return (
        f"create a further NetworkPolicy in the namespace {words.namespace} with "
        f"`spec: {{podSelector: {{matchLabels: {labels}}}, ingress: [{{ports: [{{port: {port}}}]}}]}}`.{more}"
    )


def _policy(words: _Words) -> str:
    target = words.failure.target
    failure = words.failure
    names = few(f"{words.namespace}/{name}" for name in target.policies or ())
    if not target.admitted:
        rule = f"admits no client from outside the cluster to port {target.port} of the Pods."
    else:
        without = f" without {few(target.excepted)}" if target.excepted else ""
        seen = (
            f"This machine's address is {failure.connection.source}."
            if failure.service.local
            else "With externalTrafficPolicy Cluster, the Pods see a node's address instead of the client's, often "
            "that of its tunnel, which `ip route get POD-ADDRESS` on the node shows as src."
        )
        rule = f"admits only {few(target.admitted)}{without} to port {target.port} of the Pods. {seen}"
    return f"NetworkPolicy {names} {rule} If all clients may connect, {_admit_clients(words)}"


def _unread_policy(words: _Words) -> str:
    return (
        f"A NetworkPolicy, which doctor could not read, blocks the clients. `kubectl get networkpolicy -n "
        f"{words.namespace}` shows whether one selects the Pods. Only if one does, {_admit_clients(words)}"
    )


# The nodes


def _node_firewall(words: _Words) -> str:
    return (
        f"The firewall of {words.nodes} does not forward the clients' packets to the Pods. There, `nft list ruleset` "
        "or `iptables -S FORWARD` shows a rule or policy in a forward chain that drops or rejects them. Ignore the "
        "tables of vipring and kube-proxy. On every node, "
        f"remove that rule, or let its chain first accept packets to the Pods' network on {words.ports}. "
        "With ufw, run `ufw route allow to POD-NETWORK`."
    )


def _address_firewall(words: _Words) -> str:
    return (
        f"The firewall of {words.nodes} blocks this address. There, `nft list ruleset` or `iptables-save` shows a rule "
        f"that drops or rejects packets to {words.address}, or to its port {words.failure.connection.port}. "
        f"Remove that rule on every node, or accept the addresses of {words.pool} before it."
    )


def _forwarding_off(words: _Words) -> str:
    if not words.is_ipv6:
        return f"Forwarding is off, if `sysctl net.ipv4.ip_forward` prints 0 on {words.nodes}. Set it to 1."
    return (
        f"Forwarding is off, if `sysctl net.ipv6.conf.all.forwarding` prints 0 on {words.nodes}. Set it to 1, after "
        "setting accept_ra to 2 on an interface that needs router advertisements."
    )


def _kube_proxy(words: _Words) -> str:
    return (
        f"kube-proxy on {words.nodes} has no current rules for the Service. `nft list ruleset` and `iptables-save` "
        f"then lack {words.address}, or reject it. Correct the error in kube-proxy's log, and restart it."
    )


def _no_local_pod(words: _Words) -> str:
    return (
        f"With externalTrafficPolicy Local, kube-proxy on {words.nodes} drops the connections if it believes that "
        "no Pod runs on its node. The Service's healthCheckNodePort then shows `localEndpoints: 0` there. "
        "Set kube-proxy's --hostname-override to the Node's name."
    )


def _pod_network(words: _Words) -> str:
    return (
        f"The Pod network does not lead from {words.nodes} to the Pods, so `curl` to a Pod's address fails there too. "
        "Allow the network plugin's traffic between all nodes, such as UDP port 8472 or 4789 for VXLAN."
    )


def _dead_node(words: _Words) -> str:
    return (
        f"Start {words.nodes} again, or wait until Kubernetes or the reporter has removed those endpoints. "
        "Kubernetes takes 40 to 50 s."
    )


# The nodes' segment


def _wifi(words: _Words) -> str:
    interface = words.failure.wireless or "INTERFACE"
    return (
        f"Wi-Fi on {words.owners} filters the {words.question} requests, so {words.capture} shows none. Connect the "
        f"node by cable, or run `ip link set {interface} promisc on` there after each boot."
    )


def _spoofing_filter(words: _Words) -> str:
    return (
        f"A hypervisor or switch drops the packets of {words.address}, because that is not the address of "
        f"{words.owners}. Then {words.capture} shows answers that never arrive here, or nothing. "
        f"Allow the addresses of {words.pool} on the nodes' ports: in the IP filter of Proxmox, "
        f"as allowed address pairs in OpenStack, or in a switch's {words.question} inspection."
    )


def _multicast_snooping(words: _Words) -> str:
    return (
        f"A switch or bridge with MLD snooping but no querier withholds the NDP requests from {words.owners}. "
        "Turn its querier on, or its snooping off."
    )


def _other_segment(words: _Words) -> str:
    where = f" on {few(words.failure.interfaces)}" if words.failure.interfaces else ""
    return (
        f"{words.node} announces the address{where}, but the clients' requests arrive on another VLAN or interface. "
        "Put the node's port into the clients' VLAN, or set spec.interfaces of the L2Advertisement to the interface "
        "that is in it."
    )


def _other_host(words: _Words) -> str:
    ask = f"ndisc6 -m {words.address} INTERFACE" if words.is_ipv6 else f"arping {words.address}"
    return (
        f"Another machine has the address, or an old {words.question} entry or a static route leads to one. On the "
        f"nodes' segment, `{ask}` shows who answers. Take the address away from that machine or out of {words.pool}, "
        "and delete the entry or the route."
    )


def _of_pool(remedy: Placement, words: _Words) -> str:
    return Advice(remedy, pools=(words.failure.connection.pool,)).text


def _outside_subnet(words: _Words) -> str:
    subnets = few(str(subnet) for subnet in words.failure.subnets if not subnet.is_link_local)
    listed = f" ({subnets})" if subnets else ""
    return (
        f"{words.address} is in no subnet of the nodes{listed}, so nobody asks for it by {words.question} on their "
        f"segment. {_of_pool(Placement.OUTSIDE_SUBNET, words)}"
    )


def _bgp_on_link(words: _Words) -> str:
    return (
        f"This machine looks for {words.address} on its own segment, "
        f"but nobody answers {words.question} for an address that only BGP advertises. "
        f"{_of_pool(Placement.BGP_INSIDE_SUBNET, words)}"
    )


# The way from the user's machine


def _router_filter(words: _Words) -> str:
    by_default = (
        " FRR by default accepts no eBGP route without a policy: give the neighbours an inbound route-map that permits "
        "the pool, or set `no bgp ebgp-requires-policy` under `router bgp`, and then clear the sessions."
    )
    return (
        f"The router {words.router} filters the nodes' routes, if its routing table lacks {words.address}. Let its "
        f"inbound filter for the nodes accept the addresses of {words.pool}, which are advertised as "
        f"/{128 if words.is_ipv6 else 32} routes by default.{by_default if words.failure.external else ''}"
    )


def _next_hop(words: _Words) -> str:
    routed = not words.failure.connection.owner
    return f"the BGP router {words.router}" if routed else "the router of the nodes' subnet"


def _no_route_here(words: _Words) -> str:
    ipv6 = " It also needs an IPv6 address of its own." if words.is_ipv6 else ""
    return (
        f"Give this machine a route to the addresses of {words.pool} that leads to {_next_hop(words)}, or run doctor "
        f"where the clients are. `ip route get {words.address}` shows the present route.{ipv6}"
    )


def _no_route_between(words: _Words) -> str:
    sender = words.failure.connection.reported_by
    who = f"The router {sender}" if sender else "A router on the way"
    return (
        f"{who} has no route to {words.pool}. Give it, or this machine, a route to the pool's addresses through "
        f"{_next_hop(words)}. `traceroute {words.address}` shows where the packets end."
    )


def _firewall_between(words: _Words) -> str:
    failed = words.failure.connection
    allow = f"TCP port {failed.port} from the clients to the addresses of {words.pool}"
    if failed.reported_by:
        return f"The firewall of {failed.reported_by} rejects the connection. Let it forward {allow}."
    return (
        f"A firewall or a missing route stops the packets before the nodes, so {words.capture} shows none of them. "
        f"Let the routers on the way forward {allow}, or run doctor where the clients are."
    )


def _source_translated(words: _Words) -> str:
    return (
        f"A router translates this machine's address into another one, which {words.capture} shows. Add that one to "
        f"spec.loadBalancerSourceRanges of {words.service}, if all clients behind that router may connect."
    )


REMEDIES: Final[dict[Suspect, Callable[[_Words], str]]] = {
    Suspect.UNKNOWN_PORT_NAME: _unknown_port_name,
    Suspect.UNDECLARED_PORT: _undeclared_port,
    Suspect.NOT_LISTENING: _not_listening,
    Suspect.SOME_PODS: _some_pods,
    Suspect.POLICY: _policy,
    Suspect.UNREAD_POLICY: _unread_policy,
    Suspect.NODE_FIREWALL: _node_firewall,
    Suspect.ADDRESS_FIREWALL: _address_firewall,
    Suspect.FORWARDING_OFF: _forwarding_off,
    Suspect.KUBE_PROXY: _kube_proxy,
    Suspect.NO_LOCAL_POD: _no_local_pod,
    Suspect.POD_NETWORK: _pod_network,
    Suspect.DEAD_NODE: _dead_node,
    Suspect.WIFI: _wifi,
    Suspect.SPOOFING_FILTER: _spoofing_filter,
    Suspect.MULTICAST_SNOOPING: _multicast_snooping,
    Suspect.OTHER_SEGMENT: _other_segment,
    Suspect.OTHER_HOST: _other_host,
    Suspect.OUTSIDE_SUBNET: _outside_subnet,
    Suspect.BGP_ON_LINK: _bgp_on_link,
    Suspect.ROUTER_FILTER: _router_filter,
    Suspect.NO_ROUTE_HERE: _no_route_here,
    Suspect.NO_ROUTE_BETWEEN: _no_route_between,
    Suspect.FIREWALL_BETWEEN: _firewall_between,
    Suspect.SOURCE_TRANSLATED: _source_translated,
}
