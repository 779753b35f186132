"""What all plays share.

Each node has a real Decider and RelayCore under a virtual clock, which drive its real rules.
"""

from functools import partial
from ipaddress import ip_address, ip_interface

from announcer.relay.messages import Applied, Available, Counters, Reason, Unavailable
from announcer.relay.segments import LocalSegment
from cluster.objects import Endpoint, EndpointConditions
from speaker.decide.views import MAINTENANCE_LABEL
from tests.lab.differential.flows import Clients
from tests.lab.differential.process import Process
from tests.lab.differential.site import Site
from tests.lab.differential.situations import Setting
from tests.lab.support.relay.relay_hosts import PREFIX, VIP
from tests.resources import bgp, config, l2, peer, pool
from tests.unit.speaker.relay.simulated import Cluster, node_object

STEP_S = 0.1
_CONDITIONS = {
    "ready": EndpointConditions(ready=True, serving=True, terminating=False),
    "unready": EndpointConditions(ready=False, serving=False, terminating=False),
    "terminating": EndpointConditions(ready=False, serving=True, terminating=True),
}
_POOL = pool(name="lan", addresses=f"'{VIP[4]}/32', '{VIP[6]}/128'")
_CONFIGS = {
    False: config(_POOL, l2("ipAddressPools: [lan]")),
    True: config(_POOL, bgp("ipAddressPools: [lan]"), peer("dualStackAddressFamily: true")),
}

PORTS = ((80, "TCP"), (80, "UDP"))


class Speakers(Cluster):
    """Without the relay, the same speakers run, but their probes and commands reach no kernel."""

    def __init__(self, site: Site, setting: Setting, *, relay: bool = True, trace: bool = False) -> None:
        super().__init__(len(setting.pods))
        self.site = site
        self.setting = setting
        self.relay = relay
        self._trace = trace
        self.config = _CONFIGS[setting.bgp]
        self.address = ip_address(VIP[setting.version])
        self.pods = dict(zip(self.machines, setting.pods, strict=True))
        self.maintenance = set()
        self.ingress = None
        """The node to which the router sends the address's packets."""
        self.clients = Clients(site.client, setting.version, 1024 + setting.seed % 100 * 250)

    def __enter__(self):
        return self

    def __exit__(self, *_) -> None:
        self.clients.close()
        for machine in self.machines.values():
            if isinstance(machine.kernel, Process):
                machine.kernel.close()

    def set_up(self, firewall: str = "") -> None:
        """Start the speakers, and run until the clock shows 0."""
        setting = self.setting
        version = self.setting.version
        nodes = self.site.named
        self.now = -5.0
        self.site.prepare(setting, firewall)
        for name, machine in self.machines.items():
            own = ip_interface(f"{nodes[name].address[version]}/{PREFIX[version]}")
            machine.segments = [LocalSegment(nodes[name].eth0, "eth0", own)]
            machine.stalled_until = self.now
            self.nodes[name] = node_object(name, addresses=[own.ip])
            if self.relay:
                machine.kernel = Process(nodes[name], lambda: self.now, partial(self._heard, machine))
        endpoints = [
            Endpoint([nodes[name].endpoint[version]], _CONDITIONS[state], node_name=name)
            for name, state in self.pods.items()
            if state != "none"
        ]
        policy = "Local" if setting.local else "Cluster"
        self.set_service(
            "a", self.address, on=endpoints, policy=policy, spread=setting.spread and self.relay, ports=PORTS
        )
        self.start(*self.machines)
        for machine in self.running() if self.relay else ():
            for command in machine.core.first_commands():
                machine.kernel.apply(command)
        self.run(5)
        self.route()

    def route(self) -> None:
        """Call `route_to` with the node that attracts the address's packets now."""
        raise NotImplementedError

    def route_to(self, name: str | None) -> None:
        if name not in (None, self.ingress):
            self.note(f"the address is on {name}")
            self.ingress = name
            self.site.route_to(name)

    def next_hop_among(self, present: list[str]) -> str | None:
        """With BGP, the router hashes all packets to one of the announcing nodes."""
        able = [name for name in present if not self.setting.local or self.pods[name] == "ready"]
        able = [name for name in able if name not in self.maintenance] or able
        return max(able, key=lambda name: self.setting.random(f"router {name}").random(), default=None)

    def set_maintenance(self, name: str, *, on: bool) -> None:
        (self.maintenance.add if on else self.maintenance.discard)(name)
        self.set_node(name, {MAINTENANCE_LABEL: "true"} if on else {}, [self[name].segments[0].address.ip])

    def awake(self) -> list:
        return [each for each in self.running() if each.stalled_until <= self.now]

    def use(self, flows) -> None:
        for flow in flows:
            flow.use(self.now)

    def finish(self) -> None:
        """Run until no flow awaits an answer."""
        while any(flow.due is not None for flow in self.clients.flows.values()):
            self.advance(STEP_S)

    def advance(self, seconds: float) -> None:
        for _ in range(round(seconds / STEP_S)):
            self.step()

    def step(self) -> None:
        self.exchange()
        self.run(STEP_S)
        for machine in self.awake() if self.relay else ():
            machine.kernel.run()
        self.route()

    def exchange(self) -> None:
        """The clients send what is due, and answer what they get. The network takes no time."""
        self.site.settle(8)
        self.clients.receive(self.now)
        while self.clients.transmit(self.now):
            self.site.settle()
            self.site.serve()
            self.site.settle(8)
            self.clients.receive(self.now)

    def note(self, text: str) -> None:
        if self._trace:
            print(f"{self.now:7.2f} {text}")

    def perform(self, machine, command) -> None:
        self.note(f"{machine.name}: {_readable(command)}")
        if self.relay:
            machine.kernel.apply(command)

    def _heard(self, machine, event) -> None:
        """As speaker/relay/announcer.py."""
        if not isinstance(event, Applied):
            self.note(f"{machine.name}: {event}")
        if isinstance(event, Available):
            machine.core.set_available(event.version, True, self.now, no_kube_proxy=event.proxy_missing)
        elif isinstance(event, Unavailable):
            missing = event.reason is Reason.NO_KUBE_PROXY
            machine.core.set_available(event.version, False, self.now, no_kube_proxy=missing)
        elif isinstance(event, Counters):
            machine.core.receive_counters(event, self.now)

    def _probe(self, sender, probe) -> None:
        if not self.relay:
            super()._probe(sender, probe)
            return
        prober = self.site.probes[sender.name][self.setting.version]
        with self.site.named[sender.name].entered():
            prober.send(probe)
        self.site.settle(8)
        sender.replies += prober.receive()


def _readable(command) -> str:
    if not isinstance(command, tuple):
        return str(command)
    fields = (
        ip_address(each) if isinstance(each, bytes) and len(each) in (4, 16) else each for each in command
    )
    return f"{type(command).__name__} {' '.join(map(str, fields))}"[:120]
