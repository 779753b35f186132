"""Plays one situation. Each node has a real Decider and RelayCore under a virtual clock, which drive its real rules."""

from ipaddress import ip_address, ip_interface

from announcer.relay.messages import Applied, Commit, FlowsDeleted
from announcer.relay.segments import LocalSegment
from cluster.objects import Endpoint, EndpointConditions
from speaker.decide.views import MAINTENANCE_LABEL
from tests.lab.differential.flows import Clients, Tcp, Udp
from tests.lab.differential.site import Site
from tests.lab.differential.situations import FORWARD_CHAIN, LONG_CUT, Fate, Outcome, Situation
from tests.lab.support.relay.relay_hosts import PREFIX, VIP, Node
from tests.resources import bgp, config, l2, peer, pool
from tests.unit.speaker.builders import view
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, Cluster, node_object

STEP_S = 0.1
FLOWS = 12
"""Of each kind."""
_CONDITIONS = {
    "ready": EndpointConditions(ready=True, serving=True, terminating=False),
    "unready": EndpointConditions(ready=False, serving=False, terminating=False),
    "terminating": EndpointConditions(ready=False, serving=True, terminating=True),
}
_POOL = pool(name="lan", addresses=f"'{VIP[4]}/32', '{VIP[6]}/128'")
_CONFIGS = {
    False: config(_POOL, l2("ipAddressPools: [lan]")),
    True: config(_POOL, bgp("ipAddressPools: [lan]"), peer()),
}


class _Process:
    """Takes the place of a simulated kernel. Each command has its effect before the virtual clock goes on."""

    def __init__(self, node: Node) -> None:
        self._node = node

    def apply(self, command) -> None:
        self._node.child.send(command)
        if isinstance(command, Commit):
            self._node.event(Applied, serial=command.serial)
        # By name, because the release whose faults this finds lacks the second.
        elif type(command).__name__ in ("DeleteFlows", "DeleteClosed"):
            self._node.event(FlowsDeleted)


class Play(Cluster):
    """Without the relay, the same speakers run, but their probes and commands reach no kernel."""

    def __init__(self, site: Site, situation: Situation, *, relay: bool) -> None:
        super().__init__(len(situation.pods))
        self.site, self.situation, self.relay = site, situation, relay
        self.config = _CONFIGS[situation.bgp]
        self.address = ip_address(VIP[situation.version])
        self.pods = dict(zip(self.machines, situation.pods, strict=True))
        self.away, self.maintenance, self.ingress = set(), set(), None
        self.on_dead_nodes = set()
        """The ports of the flows that a node other than the first owner had when it died."""
        self.clients = Clients(site.client, situation.version, 1024 + situation.seed % 300 * 200)

    def fates(self) -> dict[int, Fate]:
        """That of each flow, by its port."""
        try:
            self._set_up()
            self._play()
        finally:
            self.clients.close()
        excuses = dict.fromkeys(self.site.refused_ports(), FORWARD_CHAIN)
        reset = {port for port, flow in self.clients.flows.items() if flow.outcome is Outcome.RESET}
        excuses |= dict.fromkeys(reset & self.on_dead_nodes, LONG_CUT)
        flows = self.clients.flows.items()
        return {port: Fate(flow.name, flow.outcome, excuses.get(port, "")) for port, flow in flows}

    def _set_up(self) -> None:
        situation, version, nodes = self.situation, self.situation.version, self.site.named
        self.site.prepare(
            situation, situation.choose("firewall", self.machines) if situation.firewall else ""
        )
        for name, machine in self.machines.items():
            own = ip_interface(f"{nodes[name].address[version]}/{PREFIX[version]}")
            machine.segments = [LocalSegment(nodes[name].eth0, "eth0", own)]
            self.nodes[name] = node_object(name, addresses=[own.ip])
            if self.relay:
                machine.kernel = _Process(nodes[name])
        endpoints = [
            Endpoint([nodes[name].endpoint[version]], _CONDITIONS[state], node_name=name)
            for name, state in self.pods.items()
            if state != "none"
        ]
        policy = "Local" if situation.local else "Cluster"
        self.set_service(
            "a", self.address, on=endpoints, policy=policy, spread=situation.spread and self.relay
        )
        self.start(*self.machines)
        for machine in self.running() if self.relay else ():
            # An earlier release has no such method.
            for command in getattr(machine.core, "first_commands", list)():
                machine.kernel.apply(command)
        self.run(5)
        self._route()
        self.first_ingress = self.ingress

    def _play(self) -> None:
        add = self.clients.add
        # A spread UDP flow cannot be told from a new one, so it changes its Pod if it sends while its node is away.
        busy = add(Tcp, "busy", FLOWS) + add(Udp, "busy", 0 if self.situation.spread else FLOWS)
        silent = add(Tcp, "silent", FLOWS) + add(Udp, "silent", FLOWS)
        self._use(busy + silent)
        self._finish()
        self.clients.epoch = 1
        for number, event in enumerate(self.situation.events, 1):
            self._happen(number, event, busy)
            self._finish()
        self._use(busy + silent + add(Tcp, "new", FLOWS) + add(Udp, "new", FLOWS))
        self._finish()

    def _happen(self, number: int, event: str, busy: list) -> None:
        others = self.machines.keys() - self.away - {self.ingress}
        victim = self.ingress
        if event.startswith("other") and others:
            victim = self.situation.choose(f"victim {number}", others)
        if event == "maintenance":
            self.maintenance.add(victim)
            self.set_node(victim, {MAINTENANCE_LABEL: "true"}, [self[victim].segments[0].address.ip])
            self._advance(1)
        elif event.endswith(("entries", "stale")):
            if event == "stale":
                self.site.forget_connections()
            for name in [victim] if event.startswith("owner") else self.machines:
                self.site.lose_entries(name, self.situation.version)
        elif others:
            self._cut(victim, busy, for_good=event.endswith("dies"))
        self._use(busy)

    def _cut(self, victim: str, busy: list, *, for_good: bool) -> None:
        """The ring doubts a member after 0.1 s, and declares it dead after 0.4 s. So does the victim with all others."""
        self.site.set_cut(victim, cut=True)
        rest = sorted(self.machines.keys() - self.away - {victim})
        if for_good and victim != self.first_ingress:
            self.on_dead_nodes |= self.site.ports_on(victim, self.situation.version)
        if for_good:
            self[victim].core = self[victim].decider = None
        pairs = [(name, victim) for name in rest] + [(victim, name) for name in rest if not for_good]
        self._use(busy)
        self._advance(0.1)
        for one, other in pairs:
            self[one].core.member_doubted(view(other, ""), self.now)
        self._advance(0.3)
        self.away.add(victim)
        self._tell(pairs, DEAD)
        self._advance(0.3)
        self._use(self.clients.add(Tcp, "begun in the cut", FLOWS))
        if not for_good:
            self._advance(self.situation.cut_s - 0.7)
            self.site.set_cut(victim, cut=False)
            # The ring finds a member again a little later than the network.
            self._advance(0.3)
            self.away.remove(victim)
            self._tell(pairs, ALIVE)
        self._advance(6)

    def _tell(self, pairs, state) -> None:
        for one, other in pairs:
            self[one].core.member_changed(view(other, "", state), self.now)
            members = [one] if one in self.away else sorted(self.machines.keys() - self.away)
            self[one].decider.set_members(members, "changed")

    def _route(self) -> None:
        """The owner attracts the packets. With BGP, the router hashes all of them to one of the announcing nodes."""
        present = sorted(self.machines.keys() - self.away)
        if self.situation.bgp:
            local = self.situation.local
            able = [name for name in present if not local or self.pods[name] == "ready"]
            able = [name for name in able if name not in self.maintenance] or able
            owner = self.situation.choose("router", able) if able else None
        else:
            owner = next(self[name].decider for name in present if self[name].decider).owner(self.address)
        self.ingress = owner or self.ingress
        self.site.route_to(self.ingress)

    def _use(self, flows) -> None:
        for flow in flows:
            flow.use(self.now)

    def _finish(self) -> None:
        while any(flow.due is not None for flow in self.clients.flows.values()):
            self._advance(STEP_S)

    def _advance(self, seconds: float) -> None:
        for _ in range(round(seconds / STEP_S)):
            while due := [
                flow
                for flow in self.clients.flows.values()
                if flow.due is not None and flow.due <= self.now + 1e-6
            ]:
                for flow in due:
                    flow.transmit(self.now + 2e-6)
                self.site.settle()
                self.site.serve()
                self.site.settle(8)
                self.clients.receive()
            self.run(STEP_S)
            self._route()

    def _probe(self, sender, probe) -> None:
        if not self.relay:
            super()._probe(sender, probe)
            return
        prober = self.site.probes[sender.name][self.situation.version]
        with self.site.named[sender.name].entered():
            prober.send(probe)
        self.site.settle(8)
        sender.replies += prober.receive()
