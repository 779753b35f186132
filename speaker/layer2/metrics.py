"""Prometheus metrics of the claims and the responder."""

from collections.abc import Iterable, Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric, UnknownMetricFamily

from speaker.decide.readonly import DecisionView
from speaker.layer2.claims import Claims
from speaker.layer2.facts import ResponderFacts
from speaker.status import StrayAddressStatus


def layer2_metrics(
    claims: Claims, facts: ResponderFacts, decider: DecisionView, strays: Iterable[StrayAddressStatus]
) -> Iterator[Metric]:
    """The metrics of one responder and its claims."""
    yield from _claims(claims, facts, decider, strays)
    yield from _responder(facts, decider)


def _claims(
    claims: Claims, facts: ResponderFacts, decider: DecisionView, strays: Iterable[StrayAddressStatus]
) -> Iterator[Metric]:
    states = GaugeMetricFamily(
        "vipring_claims",
        "Layer 2 addresses by this node's ownership state. The state idle means that it does not claim the address.",
        labels=["state"],
    )
    for word, count in claims.by_state(decider.elected_of(facts.version)).items():
        states.add_metric([word], count)
    yield states
    yield CounterMetricFamily(
        "vipring_foreign_answers",
        "Reported address conflicts: a foreign host answered ARP or NDP for an address of this node. "
        "MetalLB's speakers do not count.",
        value=claims.foreign_answers,
    )
    conflicts = GaugeMetricFamily(
        "vipring_address_conflict",
        "1 while another machine answers ARP or NDP for the address. A speaker of this cluster with another "
        "secret does not count. `holder` is set only by a node that has the address on an interface, and "
        "is its name.",
        labels=["ip", "service", "holder"],
    )
    for address in claims.in_conflict():
        # A floating BGP next hop has no Service, so its `service` label is empty.
        for service in decider.users(address) or ("",):
            conflicts.add_sample(conflicts.name, {"ip": str(address), "service": service}, 1)
    # An address can be on several interfaces.
    for ip, service in sorted({(stray.address, service) for stray in strays for service in stray.services}):
        conflicts.add_metric([ip, service, decider.node], 1)
    yield conflicts
    yield GaugeMetricFamily(
        "vipring_links_not_proven",
        "Interfaces that fail the link check, because no expected neighbour replies. IPv4 and IPv6 count separately.",
        value=len(facts.missed(decider.has_address_in)),
    )


def _responder(facts: ResponderFacts, decider: DecisionView) -> Iterator[Metric]:
    # The counters of an address that no Service uses are kept for a while, but not exported.
    used = {ip: each for ip, each in facts.counters.items() if decider.users(ip)}
    # Use the type "unknown": prometheus_client appends `_total` to counters, and MetalLB's names lack that suffix.
    for name, text in (
        ("requests_received", "ARP and NDP requests for addresses announced here."),
        ("responses_sent", "ARP and NDP replies sent."),
        ("gratuitous_sent", "Gratuitous ARP and NDP frames sent."),
    ):
        metric = UnknownMetricFamily(f"metallb_layer2_{name}", text, labels=["ip"])
        for address, counters in used.items():
            metric.add_sample(f"metallb_layer2_{name}", {"ip": str(address)}, getattr(counters, name))
        yield metric
    dropped = CounterMetricFamily(
        "vipring_layer2_dropped",
        "ARP and NDP frames that were not answered, mostly for other addresses (`notAnnounced`). `arpLimit` "
        "counts clients' requests beyond `--arp-limit`.",
        labels=["reason"],
    )
    for reason, count in facts.drops.items():
        dropped.add_metric([str(reason)], count)
    yield dropped
    yield CounterMetricFamily(
        "vipring_lease_expired",
        "Times that an ARP or NDP responder stopped answering, because the speaker had stalled.",
        value=facts.leases_expired,
    )
    yield CounterMetricFamily(
        "vipring_responder_stalls",
        "Times that an ARP or NDP responder process stalled, for example for lack of CPU time.",
        value=facts.stalls,
    )
