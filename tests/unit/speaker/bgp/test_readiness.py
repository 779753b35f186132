"""A new speaker without the BGP sessions of the others, and the Events on sessions that stay down."""

from types import SimpleNamespace

import anyio
import pytest
from prometheus_client import CollectorRegistry, generate_latest

from announcer.bgp.session import State
from cluster.objects import Node, NodeAddress, NodeStatus, ObjectMeta
from election.order import Order
from speaker.bgp import startup
from speaker.bgp.events import DOWN_S, RECOVERED_S, SessionEvents
from speaker.bgp.metrics import bgp_metrics
from speaker.bgp.readiness import STABLE_S, OtherSession, OwnSession, expectation
from speaker.bgp.router import Router, place_of
from speaker.bgp.startup import StartupCheck
from speaker.bgp.survey import Survey, sessions_in
from speaker.decide import Decider
from speaker.roster import Peers
from tests.resources import RACK, bgp, config, peer, pool
from tests.unit.speaker.builders import pod

RACKS = {"n1": "a", "n2": "a", "n3": "b"}
(PEER,) = config(peer()).peers
ROUTER = place_of(PEER)


def decider(*objects):
    made = Decider(node="n1", order=Order.CURRENT)
    made.set_config(config(pool(), bgp(), *objects))
    for number, (name, rack) in enumerate(RACKS.items(), 11):
        status = NodeStatus(
            addresses=[NodeAddress("Hostname", name), NodeAddress("InternalIP", f"198.18.0.{number}")]
        )
        made.set_node(Node(ObjectMeta(name=name, labels={"rack": rack}), status=status))
    made.set_members(list(RACKS), "joined")
    made.take(0.0)
    return made


def test_only_peers_that_select_the_node_are_expected():
    assert expectation(decider(), None).met_by([])
    assert expectation(decider(peer("nodeSelectors: [{matchLabels: {rack: b}}]")), None).met_by([])
    racked = decider(peer(RACK))
    expected = expectation(racked, None)
    assert not expected.met_by([])
    assert expected.nodes_to_ask(racked, []) == ["n2"]
    assert expected.misses([], OtherSession("n2", ROUTER, routes=0))
    assert expected.misses([], OtherSession("n2", PEER.name, routes=1))
    assert expected.misses([], OtherSession("n2", f"{ROUTER} from 198.18.0.12", routes=1))
    assert not expected.misses([], OtherSession("n2", "198.18.9.9:179", routes=1))


def test_another_peer_for_the_same_router_counts():
    made = decider(
        peer(RACK), peer("nodeSelectors: [{matchLabels: {rack: b}}], sourceAddress: 198.18.0.13", "other")
    )
    expected = expectation(made, None)
    assert expected.nodes_to_ask(made, []) == ["n2", "n3"]
    assert expected.misses([], OtherSession("n3", "other", routes=1))


@pytest.mark.parametrize(("up_s", "met"), [(None, False), (STABLE_S / 2, False), (STABLE_S, True)])
def test_one_session_is_enough_once_it_has_lasted(up_s, met):
    sessions = [OwnSession("other", None, 0, "refused"), OwnSession(ROUTER, up_s, 0, "")]
    assert expectation(decider(peer()), None).met_by(sessions) is met


@pytest.mark.parametrize(
    ("own_routes", "other", "missed"),
    [
        (0, OtherSession("n3", ROUTER, routes=1), True),
        (0, OtherSession("n3", ROUTER, routes=0), False),
        (1, OtherSession("n3", ROUTER, routes=1), False),
        (1, OtherSession("n3", ROUTER, routes=2), True),
        (1, OtherSession("n3", PEER.name, routes=1), False),
        (1, OtherSession("n3", "198.18.9.9:179", routes=1), True),
    ],
)
def test_with_a_refused_object_what_others_still_announce_is_expected(own_routes, other, missed):
    made, own = decider(peer(RACK)), [OwnSession(ROUTER, 9.0, own_routes, "")]
    expected = expectation(made, "BGPPeer tor: no such Secret")
    assert not expected.met_by(own)
    assert expected.nodes_to_ask(made, []) == ["n2", "n3"]
    assert expected.misses(own, other) is missed
    assert "no such Secret" in expected.lack(own, other)


@pytest.mark.parametrize("state", [State.ESTABLISHED, State.ACTIVE])
async def test_sessions_are_read_from_a_speakers_own_metrics(monkeypatch, state):
    monkeypatch.setattr(Router, "state", state)
    router = Router(PEER, "n2", rng=None, on_news=None)
    registry = CollectorRegistry()
    registry.register(type("Collector", (), {"collect": lambda _: bgp_metrics({ROUTER: router})})())
    found = sessions_in("n2", generate_latest(registry).decode().splitlines())
    assert found == ([OtherSession("n2", ROUTER, routes=0)] if state is State.ESTABLISHED else [])


class Others:
    """Stands for the survey: answers when the test says so."""

    def __init__(self):
        self.silent, self.asked = [], []
        self.send, self.receive = anyio.create_memory_object_stream()

    async def first(self, hosts, wanted):
        if not hosts:
            return None
        self.asked.append(hosts)
        return next(filter(wanted, await self.receive.receive()), None)


@pytest.fixture
async def started(monkeypatch):
    for name in ("FIRST_SURVEY_S", "NEXT_SURVEY_S", "POLL_S"):
        monkeypatch.setattr(startup, name, 0)
    pods = Peers(own_address="198.18.0.11")
    pods.set_pod(pod("speaker-2", "n2", "198.18.0.12"))
    made = decider(peer(RACK))
    made.set_members(["n1"], "memberDead")
    made.take(1.0)
    state = SimpleNamespace(decider=made, config_error=None, why_not_ready=lambda: None, peers=pods)
    router = SimpleNamespace(
        state=State.ACTIVE, since=float("-inf"), told={}, last_error="connection refused"
    )
    others = Others()
    with others.send, others.receive:
        yield StartupCheck(state, lambda: {ROUTER: router}, skip=False), router, others


async def test_a_speaker_waits_for_its_session_and_stays_ready_after_losing_it(started):
    check, router, others = started
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(check.run, others)
        assert check.why_not_ready() == f"no BGP session yet: {ROUTER}: connection refused"
        for _ in range(2):
            await others.send.send([OtherSession("n2", ROUTER, routes=1)])
        assert f"the speaker on n2 has one with {ROUTER}" in check.why_not_ready()
        assert others.asked[0] == {"n2": "198.18.0.12"}
        router.state = State.ESTABLISHED
    router.state = State.ACTIVE
    assert check.why_not_ready() is None


async def test_a_router_that_is_down_for_everybody_blocks_nothing(started):
    check, _, others = started
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(check.run, others)
        await others.send.send([OtherSession("n2", "198.18.9.9:179", routes=1)])
    assert check.why_not_ready() is None


def test_the_flag_skips_the_check():
    assert StartupCheck(None, dict, skip=True).why_not_ready() is None


async def test_a_node_without_an_address_is_looked_up_in_the_api():
    asked = []

    async def list_page(path, item, label_selector):
        asked.append(label_selector)
        return SimpleNamespace(items=[SimpleNamespace(status=SimpleNamespace(node="n2", peers=("tor",)))])

    survey = Survey(SimpleNamespace(list_page=list_page), namespace="lb", port=1)
    assert await survey.first({"n2": ""}, bool) == OtherSession("n2", "tor", routes=1)
    assert (asked, survey.silent) == (["metallb.io/node in (n2)"], ["n2"])


def events_of(*looks):
    posted = []
    events = SessionEvents(lambda *event: posted.append(event) or True)
    for now, up_s in looks:
        events.look([OwnSession(ROUTER, up_s, 0, "connection refused")], now)
    return posted


def test_a_session_that_stays_down_gets_one_warning_and_its_return_is_noted():
    assert events_of((0, None), (DOWN_S, None), (99, None), (100, 1), (110, RECOVERED_S), (120, 20)) == [
        ("Warning", "bgpSessionDown", f"the BGP session with {ROUTER} stays down: connection refused"),
        ("Normal", "bgpSessionUp", f"the BGP session with {ROUTER} is established"),
    ]


def test_a_short_outage_gets_no_event_but_flapping_does():
    assert events_of((0, None), (DOWN_S - 1, RECOVERED_S), (DOWN_S + 1, None)) == []
    assert len(events_of((0, None), (10, 0.5), (20, None), (DOWN_S, 0.5))) == 1
