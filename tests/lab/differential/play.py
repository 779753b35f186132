"""Plays one situation, with the relay or without."""

from tests.lab.differential.flows import Tcp, Udp
from tests.lab.differential.site import Site
from tests.lab.differential.situations import (
    FLUSHED_SPREAD,
    FORWARD_CHAIN,
    LONG_CUT,
    OTHER_POD,
    OUTPUT_FIREWALL,
    Fate,
    Outcome,
    Situation,
)
from tests.lab.differential.speakers import Speakers
from tests.unit.speaker.builders import view
from tests.unit.speaker.relay.simulated import ALIVE, DEAD

FLOWS = 12
"""Of each kind."""


class Play(Speakers):
    """All speakers that reach each other have the same view of the ring."""

    def __init__(self, site: Site, situation: Situation, *, relay: bool, trace: bool = False) -> None:
        super().__init__(site, situation.setting, relay=relay, trace=trace)
        self.situation = situation
        self.away = set()
        self.on_dead_nodes = set()
        """The ports of the flows that a node other than the first owner had when it died."""
        self.begun_in_cuts = set()
        self.on_dead_pods = set()
        """The ports of the flows that began in a cut, and whose Pod died in a later one."""
        self.flushed = set()
        """The ports of the flows that began in a cut, and whose own node later lost its conntrack entries."""

    def run_for_fates(self) -> dict[int, Fate]:
        """Play the situation, and return the fate of each flow by its port."""
        with self:
            self.set_up(self.situation.firewall)
            self.first_ingress = self.ingress
            self._play()
        excuses = dict.fromkeys(self.site.refused_ports(), FORWARD_CHAIN)
        reset = {port for port, flow in self.clients.flows.items() if flow.outcome is Outcome.RESET}
        excuses |= dict.fromkeys(reset & self.on_dead_nodes, LONG_CUT)
        excuses |= dict.fromkeys(reset & self.on_dead_pods, OTHER_POD)
        behind_firewall = (
            self.situation.firewall == "output-to-nodes" and self.site.firewalled == self.ingress
        )
        if behind_firewall and "owner-cut" in self.situation.events:
            elsewhere = self._begun_in_cuts_on(self.machines.keys() - {self.ingress})
            excuses |= dict.fromkeys(reset & elsewhere, OUTPUT_FIREWALL)
        if self.setting.spread:
            excuses |= dict.fromkeys(reset & self.flushed, FLUSHED_SPREAD)
        flows = self.clients.flows.items()
        return {port: Fate(flow.name, flow.outcome, excuses.get(port, "")) for port, flow in flows}

    def _begun_in_cuts_on(self, nodes) -> set[int]:
        """The ports of the flows that began in a cut, and whose Pod was picked by kube-proxy on one of `nodes`."""
        return self.begun_in_cuts & {port for port, (entry, _) in self.site.paths.items() if entry in nodes}

    def _play(self) -> None:
        add = self.clients.add
        # A spread UDP flow cannot be told from a new one, so it changes its Pod if it sends while its node is away.
        busy = add(Tcp, "busy", FLOWS)
        busy += add(Udp, "busy", 0 if self.setting.spread else FLOWS)
        silent = add(Tcp, "silent", FLOWS)
        silent += add(Udp, "silent", FLOWS)
        self.use(busy + silent)
        self.finish()
        self.clients.set_epoch(1)
        for number, event in enumerate(self.situation.events, 1):
            self._happen(number, event, busy)
            self.finish()
        add(Tcp, "new", FLOWS)
        add(Udp, "new", FLOWS)
        # Also those begun in a cut. Without the relay, a broken flow shows only when it sends.
        self.use(self.clients.flows.values())
        self.finish()

    def _happen(self, number: int, event: str, busy: list) -> None:
        others = self.machines.keys() - self.away - {self.ingress}
        victim = self.ingress
        if event.startswith("other") and others:
            victim = self.setting.choose(f"victim {number}", others)
        if event == "maintenance":
            self.set_maintenance(victim, on=True)
            self.advance(1)
        elif event.endswith(("entries", "stale")):
            losers = [victim] if event.startswith("owner") else self.machines
            if event == "stale":
                self.site.forget_connections()
            else:
                self.flushed |= self._begun_in_cuts_on(losers)
            for name in losers:
                self.site.lose_entries(name, self.setting.version)
        elif others:
            self._cut(victim, busy, for_good=event.endswith("dies"))
        self.use(busy)

    def _cut(self, victim: str, busy: list, *, for_good: bool) -> None:
        """The ring doubts a member after 0.1 s, and declares it dead after 0.4 s.

        So does the victim with all others.
        """
        self.site.set_cut(victim, cut=True)
        rest = sorted(self.machines.keys() - self.away - {victim})
        if for_good and victim != self.first_ingress:
            self.on_dead_nodes |= self.site.ports_on(victim, self.setting.version)
        if for_good:
            self.on_dead_pods |= {
                port for port in self._begun_in_cuts_on(rest) if self.site.paths[port][1] == victim
            }
            self[victim].core = None
            self[victim].decider = None
        pairs = [(name, victim) for name in rest] + [(victim, name) for name in rest if not for_good]
        self.use(busy)
        self.advance(0.1)
        for one, other in pairs:
            self[one].core.member_doubted(view(other, ""), self.now)
        self.advance(0.3)
        self.away.add(victim)
        self._tell(pairs, DEAD)
        self.advance(0.3)
        begun = self.clients.add(Tcp, "begun in the cut", FLOWS)
        self.begun_in_cuts |= {flow.port for flow in begun}
        self.use(begun)
        if not for_good:
            self.advance(self.situation.cut_s - 0.7)
            self.site.set_cut(victim, cut=False)
            # The ring finds a member again a little later than the network.
            self.advance(0.3)
            self.away.remove(victim)
            self._tell(pairs, ALIVE)
        self.advance(6)

    def _tell(self, pairs, state) -> None:
        for one, other in pairs:
            self[one].core.member_changed(view(other, "", state), self.now)
            members = [one] if one in self.away else sorted(self.machines.keys() - self.away)
            self[one].decider.set_members(members, "changed")

    def route(self) -> None:
        present = sorted(self.machines.keys() - self.away)
        if self.setting.bgp:
            self.route_to(self.next_hop_among(present))
        else:
            self.route_to(
                next(self[name].decider for name in present if self[name].decider).owner(self.address)
            )
