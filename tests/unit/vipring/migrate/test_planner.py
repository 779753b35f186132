"""The steps of a move, from every starting point."""

import base64
import json

import msgspec
import pytest

from tests.unit.vipring.migrate.installations import ALL, Installation
from tests.unit.vipring.migrate.paper import NODES, SHIPPED, Paper
from vipring.daemon.flags import parse_controller, parse_speaker
from vipring.kube.objects import BINDINGS, CRD, ROLES, WEBHOOKS, Ref, of_kind, of_kubernetes
from vipring.kube.pods import RunningPod
from vipring.migrate import checks, planner
from vipring.migrate.errors import MigrateError
from vipring.migrate.steps import Clear, Delete, Observed, Put, Ready
from vipring.plan.objectfiles import load
from vipring.plan.planner import plan

everywhere = pytest.mark.parametrize("start", ALL, ids=str)
SPACE = "metallb-system"


def move_forward(paper, image=None):
    move = paper.forward(image)
    assert not move.refusals
    return paper.take(move.actions)


def grants(paper):
    return {
        (subject["name"], ref.namespace, json.dumps(rule))
        for ref, binding in of_kind(paper.objects, *BINDINGS).items()
        for subject in binding["subjects"]
        for rule in paper.objects[Ref(binding["roleRef"]["kind"], ref.namespace, binding["roleRef"]["name"])][
            "rules"
        ]
    }


@everywhere
def test_only_vipring_is_left(start):
    paper = move_forward(Paper(start), "mirror/vipring:1")
    assert paper.images() == ["mirror/vipring:1"] * 4
    assert not of_kind(paper.objects, WEBHOOKS, "Service", "FRRConfiguration")
    assert {
        ref: crd for ref, crd in of_kind(paper.objects, CRD).items() if "frrk8s" not in ref.name
    } == of_kind(SHIPPED, CRD)
    assert [ref.name for ref in of_kind(paper.objects, "ConfigMap")] == ["metallb-excludel2"]
    rules = [
        sorted(str(role["rules"]) for role in of_kind(each, *ROLES).values())
        for each in (paper.objects, SHIPPED)
    ]
    assert rules[0] == rules[1]
    assert {grant[0] for grant in grants(paper)} == {start.name("speaker"), start.name("controller")}
    assert "'owner': 'helm'" not in str(of_kind(paper.objects, "Secret"))
    for word in ("frr", "webhook", "cert", "--port=9120", "127.0.0.1", "shareprocess", "ondelete"):
        assert word not in str([paper.speaker, paper.controller]).lower()
    assert not paper.forward().steps


@everywhere
def test_the_speakers_start_in_the_same_ring_with_the_same_owners(start, tmp_path):
    paper = Paper(start)
    labels = paper.speaker.env["METALLB_ML_LABELS"]["value"]
    speaker = move_forward(paper).speaker
    (tmp_path / "secretkey").write_text("secret")
    env = {
        name: each.get("value", "198.18.0.1").replace("/etc/ml_secret_key", str(tmp_path))
        for name, each in speaker.env.items()
    }
    options = parse_speaker(speaker.container["args"][1:], env)
    assert (options.ring.labels, options.ring.secret) == (labels, b"secret")
    assert options.ignore_exclude_lb == (start.minor == 13)
    assert speaker.pod["volumes"][0]["secret"]["secretName"] == start.name("memberlist")
    assert parse_controller(paper.controller.container["args"][1:], {}).require_lease


@everywhere
def test_there_and_back_each_program_has_its_rights_while_it_runs(start):
    paper = Paper(start)
    needed = {start.image(part).partition(":")[0]: grants(paper) for part in ("speaker", "controller")}
    needed["registry.invalid/vipring"] = grants(move_forward(Paper(start)))
    for way in (paper.forward, paper.back):
        for action in way().actions:
            paper.take([action])
            for image in set(paper.images()):
                assert needed.get(image.partition(":")[0], set()) <= grants(paper), action
    assert paper.lasting() == Paper(start).lasting()


@pytest.mark.heavy
@pytest.mark.parametrize("start", [Installation(13, mode="frr"), Installation(16, True, "frr-k8s")], ids=str)
def test_after_any_action_a_move_can_go_on_or_turn_round(start):
    there = Paper(start).forward().actions
    end = Paper(start).take(there)
    both = there + end.back().actions
    for taken in range(1, len(both)):
        paper = move_forward(Paper(start).take(both[:taken]))
        assert paper.lasting() == end.lasting(), taken
        assert not of_kind(paper.objects, "FRRConfiguration")
        paper = Paper(start).take(both[:taken])
        assert paper.take(paper.back().actions).lasting() == Paper(start).lasting(), taken


def test_kubernetes_replaces_no_speaker_by_itself_and_never_runs_both_controllers():
    paper = Paper(Installation())
    forward = paper.forward()
    move_forward(paper)
    for move in (forward, paper.back()):
        specs = {each.tree["kind"]: each.tree.get("spec") for each in move.actions if isinstance(each, Put)}
        assert specs["DaemonSet"]["updateStrategy"] == {"type": "OnDelete"}
        assert specs["Deployment"]["strategy"] == {"type": "Recreate"}


@pytest.mark.parametrize(("flag", "strategy"), [("true", "RollingUpdate"), ("false", "Recreate")])
def test_an_upgrade_waits_for_a_node_that_is_down_only_without_the_lease(flag, strategy):
    paper = move_forward(Paper(Installation()))
    assert paper.controller.tree["spec"]["strategy"]["type"] == "RollingUpdate"
    # As 0.2.0 left it.
    paper.controller.tree["spec"]["strategy"] = {"type": "Recreate"}
    paper.controller.container["args"].append(f"--require-lease={flag}")
    (pod,) = paper.controller.pods(paper.objects).values()
    pod["spec"]["nodeName"] = "n2"
    paper.objects[Ref("Node", "", "n2")]["status"] = {}
    move = paper.forward("mirror/vipring:2")
    (put,) = (each for each in move.actions if isinstance(each, Put) and each.tree["kind"] == "Deployment")
    assert put.tree["spec"]["strategy"]["type"] == strategy
    assert bool(move.refusals) == (strategy == "Recreate")


@everywhere
def test_the_pods_get_startup_probes_and_the_speaker_a_seccomp_profile(start):
    paper = move_forward(Paper(start))
    for each in (paper.speaker, paper.controller):
        assert each.container["startupProbe"]["httpGet"] == {"path": "/healthz", "port": "monitoring"}
    assert paper.speaker.container["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}


def test_the_users_seccomp_profile_stays():
    paper = Paper(Installation())
    paper.speaker.pod["securityContext"] = {"seccompProfile": {"type": "Unconfined"}}
    assert "RuntimeDefault" not in str(move_forward(paper).speaker)


def test_the_users_changes_stay():
    flags = ("-lb-class", "inner", "--ignore-exclude-lb", "--ml-bindport=7000", "--port=8000", "--fancy")
    paper = Paper(Installation(15, mode="frr", flags=flags))
    own = {
        "tolerations": [{"operator": "Exists"}],
        "nodeSelector": {"edge": "yes"},
        "priorityClassName": "mine",
    }
    sidecar = {"name": "logs", "image": "logs", "volumeMounts": [{"name": "reloader", "mountPath": "/logs"}]}
    paper.speaker.pod.update(own)
    paper.speaker.pod["containers"].append(sidecar)
    paper.speaker.container["resources"] = {
        "requests": {"cpu": "1"},
        "limits": {"cpu": "1", "memory": "100Mi"},
    }
    paper.controller.container["resources"] = {"limits": {"cpu": "1", "memory": "1Gi"}}
    paper.controller.pod["affinity"] = {"nodeAffinity": {"mine": 1}}
    paper.add("RoleBinding", "mine", subjects=[{"name": "speaker"}])
    notes = "\n".join(paper.forward().notes)
    speaker = move_forward(paper).speaker
    assert own.items() <= speaker.pod.items()
    assert speaker.pod["containers"][1:] == [sidecar]
    assert [each["name"] for each in speaker.pod["volumes"]] == [
        "memberlist",
        "metallb-excludel2",
        "reloader",
    ]
    assert {"--lb-class=inner", "--ignore-exclude-lb", "--port=8000"} <= set(speaker.container["args"])
    assert [port["containerPort"] for port in speaker.container["ports"]] == [8000, 7000, 7000]
    assert speaker.container["resources"] == {
        "requests": {"cpu": "1", "memory": "100Mi"},
        "limits": {"memory": "256Mi"},
    }
    assert paper.controller.container["resources"] == {"limits": {"cpu": "1", "memory": "1Gi"}}
    assert paper.controller.pod["affinity"] == {"nodeAffinity": {"mine": 1}}
    assert paper.controller.pod["topologySpreadConstraints"]
    assert Ref("RoleBinding", SPACE, "mine") in paper.objects
    for told in ("--fancy is left out", "CPU limit", "from 100Mi", "frr, reloader, frr-metrics"):
        assert told in notes


def test_a_ring_that_was_off_stays_off():
    paper = Paper(Installation())
    paper.speaker.container["env"] = [each for name, each in paper.speaker.env.items() if "_ML_" not in name]
    assert not any(each.ring for each in paper.forward().actions if isinstance(each, Ready))
    move_forward(paper)
    assert not [name for name in paper.speaker.env if "_ML_" in name]


def test_another_image_replaces_vipring_and_the_way_back_stays():
    paper = move_forward(move_forward(Paper(Installation()), "v:1"), "v:2")
    assert paper.images() == ["v:2"] * 4
    assert paper.speaker.flags["ignore-exclude-lb"] == "false"
    paper.add("BFDProfile", "fast")
    assert paper.back().notes[0].endswith("BFDProfile fast")
    assert paper.take(paper.back().actions).images() == Paper(Installation()).images()


def test_nobody_waits_for_a_node_that_is_down():
    paper = Paper(Installation())
    paper.objects[Ref("Node", "", "n2")]["status"] = {}
    waits = [(each.pods.node, each.ring) for each in paper.forward().actions if isinstance(each, Ready)]
    assert waits == [("", ()), ("n1", ("n1", "n3")), ("n3", ("n1", "n3"))]


@pytest.mark.parametrize("shared", [False, True])
def test_frr_k8s_stops_announcing_node_by_node(shared):
    paper = Paper(Installation(mode="frr-k8s"))
    if shared:
        paper.add("FRRConfiguration", "mine")
    steps = dict(paper.forward().steps)
    for node in NODES:
        gone = [each.ref for each in steps[f"Replace the speaker on {node}"] if isinstance(each, Delete)]
        assert gone[1].name == f"metallb-{node}"
        assert [paper.objects[ref]["spec"]["nodeName"] for ref in gone[2:]] == [node] * (not shared)
    assert (Ref("DaemonSet", SPACE, "frr-k8s-daemon") in move_forward(paper).objects) == shared


@pytest.mark.parametrize(
    ("minor", "mode", "pool", "peer", "both"),
    [
        (14, "frr", "2001:2::/120", {}, True),
        (14, "frr", "2001:2::/120", {"disableMP": True}, False),
        (14, "frr", "198.18.1.0/24", {}, False),
        (14, "native", "2001:2::/120", {}, False),
        (15, "frr", "2001:2::/120", {}, False),
    ],
)
def test_peers_keep_their_families(minor, mode, pool, peer, both):
    paper = Paper(Installation(minor, mode=mode))
    ref = Ref("BGPPeer", SPACE, "router")
    paper.add("IPAddressPool", "second", spec={"addresses": [pool]})
    paper.objects[ref]["spec"] |= peer
    assert move_forward(paper).objects[ref]["spec"].get("dualStackAddressFamily", False) == both


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda paper: paper.add("AddressPool", "old"), "AddressPool old"),
        (lambda paper: paper.add("ConfigMap", "bgpextras", data={"extras": "router"}), "ConfigMap bgpextras"),
        (lambda paper: paper.add("Role", "config-watcher"), "Role config-watcher is not MetalLB's"),
        (lambda paper: paper.speaker.container.update(image="speaker:v0.12.1"), "older than 0.13"),
        (
            lambda paper: paper.speaker.tree["metadata"].update(
                ownerReferences=[{"kind": "MetalLB", "name": "x"}]
            ),
            "operator",
        ),
        (
            lambda paper: paper.take(paper.forward().actions[:1]).speaker.container.update(image="new"),
            "another MetalLB",
        ),
    ],
)
def test_refusals(change, said):
    paper = Paper(Installation())
    change(paper)
    (refusal,) = paper.forward().refusals
    assert said in refusal


def test_nothing_to_start_from():
    paper = Paper(Installation())
    with pytest.raises(MigrateError, match="no move to undo"):
        paper.back()
    paper.add("Secret", "vipring-migration", data={"metallb.json.gz": "AAAA"})
    with pytest.raises(MigrateError, match="is not what"):
        paper.back()
    paper.objects.clear()
    with pytest.raises(MigrateError, match="--namespace"):
        paper.forward()


SERVICE = {"type": "LoadBalancer", "ports": [{"port": 80}]}
OLD_CONFIG = "address-pools: [{name: old, protocol: layer2, addresses: [198.18.0.0/24]}]"


@pytest.mark.parametrize(
    ("kind", "fields", "said"),
    [
        ("IPAddressPool", {"spec": {"addresses": ["198.18.0.0/24"]}}, "overlap"),
        (
            "BGPPeer",
            {"spec": {"myASN": 1, "peerASN": 2, "peerAddress": "198.18.9.9", "bfdProfile": "none"}},
            "bfdProfile",
        ),
        ("BGPAdvertisement", {"spec": {"med": 2}}, "med"),
        ("BGPAdvertisement", {"spec": {"asPathPrepend": 2, "peers": ["far"]}}, None),
        ("ConfigMap", {"data": {"config": OLD_CONFIG}}, "MetalLB ignores it"),
        (
            "Service",
            {"spec": SERVICE, "status": {"loadBalancer": {"ingress": [{"ip": "198.19.0.9"}]}}},
            "would lose",
        ),
        ("Service", {"spec": SERVICE | {"loadBalancerIP": "198.19.0.9"}}, None),
    ],
)
def test_what_vipring_would_make_of_the_configuration(kind, fields, said):
    paper = Paper(Installation())
    paper.add(kind, "config", **fields)
    objects = load([("cluster", json.dumps({"kind": "List", "items": list(paper.objects.values())}))])
    refusals = list(checks.of_configuration(plan(objects, namespace=SPACE)))
    assert said in refusals[0] if said else not refusals


@pytest.mark.parametrize(
    ("reason", "stops"),
    [("ContainerCreating", False), ("ImagePullBackOff", True), ("CrashLoopBackOff", True)],
)
def test_no_waiting_for_a_pod_that_cannot_start(reason, stops):
    pod = {"status": {"containerStatuses": [{"state": {"waiting": {"reason": reason}}}]}}
    assert (reason in checks.hopeless([msgspec.convert(pod, RunningPod)])) == stops


def test_old_kubernetes_and_lost_addresses():
    assert [len(list(of_kubernetes({"minor": minor}))) for minor in ("24+", "25", "")] == [1, 0, 0]
    before = {"a/deleted": {"1"}, "a/grown": {"2"}, "a/moved": {"3"}}
    assert checks.lost(before, {"a/grown": {"2", "5"}, "a/moved": {"4"}}) == "Service a/moved has lost 3"


def test_metrics_stay_off_and_other_settings_of_0_16_2_stay_too():
    paper = Paper(Installation(16, flags=("--port=0", "--gratuitous-arp-interval=30")))
    assert any("metrics stay off, but port 7472" in note for note in paper.forward().notes)
    speaker = move_forward(paper).speaker
    assert (speaker.port, speaker.flags["plain-metrics"], speaker.secure_port) == (7472, "false", 0)
    assert "VIPRING_SECURE_METRICS_PORT" not in speaker.env
    assert speaker.flags["gratuitous-arp-interval"] == "30"


def test_metrics_behind_the_charts_proxy_leave_loopback():
    assert (
        "host" not in move_forward(Paper(Installation(14, True, flags=("--host=localhost",)))).speaker.flags
    )


def test_a_taint_that_came_after_the_speaker_is_tolerated_or_its_node_skipped():
    paper = Paper(Installation())
    paper.objects[Ref("Node", "", "n2")]["spec"] = {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}
    assert "--skip-node n2" in paper.forward().refusals[0]
    move = planner.forward(paper.objects, SPACE, SHIPPED, skipped=["n2"])
    assert not move.refusals
    assert [each.pods.node for each in move.actions if isinstance(each, Ready)] == ["", "n1", "n3"]
    paper.speaker.pod["tolerations"] = [{"key": "gpu", "operator": "Exists", "effect": "NoExecute"}]
    assert "--skip-node n2" in paper.forward().refusals[0]
    paper.speaker.pod["tolerations"] = [{"key": "gpu", "operator": "Exists"}]
    assert not paper.forward().refusals


def test_a_controller_on_a_dead_node_would_keep_the_next_from_starting():
    paper = move_forward(Paper(Installation()))
    (pod,) = paper.controller.pods(paper.objects).values()
    pod["spec"]["nodeName"] = "n2"
    paper.objects[Ref("Node", "", "n2")]["status"] = {}
    assert "delete pod --force" in paper.back().refusals[0]


def test_a_second_run_begins_with_the_speaker_that_is_still_pending():
    paper = Paper(Installation())
    new_pod = move_until_n1(paper)
    pod = paper.objects[new_pod]
    terms = {
        "nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}]
    }
    pod.update(
        status={},
        spec={"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}},
    )
    assert (
        next(title for title, _ in paper.forward().steps if "speaker on" in title)
        == "Replace the speaker on n1"
    )


def move_until_n1(paper):
    """Take the steps until the first speaker is replaced; the name of its new Pod."""
    for title, actions in paper.forward().steps:
        paper.take(actions)
        if title == "Replace the speaker on n1":
            break
    (ref,) = (
        ref for ref, pod in paper.speaker.pods(paper.objects).items() if pod["spec"]["nodeName"] == "n1"
    )
    return ref


def test_a_second_run_begins_with_the_broken_speaker_under_the_users_own_on_delete():
    paper = Paper(Installation())
    paper.speaker.tree["spec"]["updateStrategy"] = {"type": "OnDelete"}
    new_pod = move_until_n1(paper)
    paper.objects[new_pod]["status"] = {}
    titles = [title for title, _ in paper.forward().steps if "speaker on" in title]
    assert titles == [f"Replace the speaker on {node}" for node in NODES]
    assert not move_forward(paper).forward().steps


@pytest.mark.parametrize("left", [2, 0])
def test_a_second_run_deletes_nothing_while_new_pods_are_refused(left):
    paper = Paper(Installation())
    new_pod = move_until_n1(paper)
    del paper.objects[new_pod]
    for ref in list(paper.speaker.pods(paper.objects))[left:]:
        del paper.objects[ref]
    tree = paper.speaker.tree
    tree["metadata"]["generation"] = 2
    tree["status"] = {"observedGeneration": 2, "desiredNumberScheduled": 3, "currentNumberScheduled": left}
    first = paper.forward().actions[0]
    assert f"no speaker Pod on {3 - left} of the nodes" in checks.unobserved(paper.speaker, first)
    skipping = planner.forward(paper.objects, SPACE, SHIPPED, skipped=NODES).actions
    assert not any(checks.unobserved(paper.speaker, each) for each in skipping if isinstance(each, Observed))
    others = planner.forward(paper.objects, SPACE, SHIPPED, skipped=["n3"]).actions[0]
    assert checks.unobserved(paper.speaker, others)
    tree["status"]["currentNumberScheduled"] = 3
    assert not checks.unobserved(paper.speaker, first)


def test_a_node_without_a_speaker_keeps_a_move_from_beginning():
    paper = Paper(Installation())
    del paper.objects[next(iter(paper.speaker.pods(paper.objects)))]
    paper.speaker.tree["status"] = {"desiredNumberScheduled": 3, "currentNumberScheduled": 2}
    (refusal,) = paper.forward().refusals
    assert "--skip-node" in refusal
    assert not planner.forward(paper.objects, SPACE, SHIPPED, skipped=["n1"]).refusals


def test_the_way_back_waits_for_no_speaker_that_the_move_has_not_touched():
    paper = Paper(Installation())
    paper.speaker.tree["spec"]["updateStrategy"] = {"type": "OnDelete"}
    for title, actions in paper.forward().steps:
        paper.take(actions)
        if title.startswith("Replace the controller"):
            break
    next(iter(paper.speaker.pods(paper.objects).values()))["status"] = {}
    paper.speaker.tree["status"] = {"desiredNumberScheduled": 4, "currentNumberScheduled": 3}
    assert not [title for title, _ in paper.back().steps if "speaker" in title]


def test_an_upgrade_spares_an_frr_k8s_that_the_user_has_installed_since():
    paper = Paper(Installation(mode="frr-k8s"))
    ref = Ref("DaemonSet", SPACE, "frr-k8s-daemon")
    daemon = paper.objects[ref]
    move_forward(paper)
    paper.objects[ref] = daemon
    paper.add("FRRConfiguration", "mine")
    assert ref in move_forward(paper, "v:2").objects


@everywhere
def test_speakers_keep_the_local_pref_of_their_mode_also_over_an_upgrade(start):
    paper = Paper(start)
    assert any("localPref" in note for note in paper.forward().notes) == (start.mode != "native")
    flags = move_forward(move_forward(paper), "v:2").speaker.flags
    assert flags.get("default-local-pref") == (None if start.mode == "native" else "100")


@pytest.mark.parametrize("image", [None, "v:2"])
def test_a_second_run_begins_with_the_ready_speaker_that_lacks_a_session(image):
    paper = Paper(Installation())
    paper.objects[Ref("Node", "", "n3")]["status"] = {}
    for title, actions in paper.forward().steps:
        paper.take(actions)
        if title == "Replace the speaker on n2":
            break
    forward = planner.forward(paper.objects, SPACE, SHIPPED, image, troubled=["n2"])
    assert next(title for title, _ in forward.steps if "speaker on" in title).endswith("on n2")
    back = planner.back(paper.objects, SPACE, SHIPPED, troubled=["n2"])
    assert next(title for title, _ in back.steps if "speaker on" in title).endswith("on n2")
    pods = paper.speaker.pods(paper.objects).values()
    assert checks.replaced_so_far(paper.objects, pods) == {"n1": True, "n2": True}


def test_the_way_back_clears_the_layer_2_statuses_after_the_last_speaker():
    actions = move_forward(Paper(Installation(14))).back().actions
    last = max(number for number, each in enumerate(actions) if isinstance(each, Ready) and each.pods.node)
    assert Clear(Ref("ServiceL2Status", SPACE)) in actions[last:]


def test_a_controller_with_a_class_may_use_its_own_lease_alone():
    paper = Paper(Installation())
    paper.controller.container["args"].append("--lb-class=inner")
    rules = move_forward(paper).objects[Ref("Role", SPACE, "controller-status")]["rules"]
    leases = (rule for rule in rules if rule["resources"] == ["leases"])
    (name,) = (name for rule in leases for name in rule.get("resourceNames", ()))
    assert name.startswith("vipring-controller-")
    paper.add("Lease", name)
    assert not of_kind(paper.take(paper.back().actions).objects, "Lease")


def test_no_note_on_the_annotation_that_metallb_wrote_itself():
    paper = Paper(Installation(13))
    for name in ("ip-allocated-from-pool", "address-pool"):
        paper.add(
            "Service", name, meta={"annotations": {f"metallb.universe.tf/{name}": "pool"}}, spec=SERVICE
        )
    objects = load([("cluster", json.dumps({"kind": "List", "items": list(paper.objects.values())}))])
    (note,) = (line for line in plan(objects, namespace=SPACE).remarks if "deprecated" in line)
    assert note.endswith("address-pool")


@pytest.mark.parametrize(
    ("mode", "password", "refused"),
    [("frr", "word ", True), ("frr", "word\n", False), ("native", "word ", False)],
)
def test_a_password_that_frr_has_trimmed(mode, password, refused):
    paper = Paper(Installation(15, mode=mode))
    paper.add("Secret", "peer", data={"password": base64.b64encode(password.encode()).decode()})
    paper.add("BGPPeer", "signed", spec={"peerAddress": "198.18.9.9", "passwordSecret": {"name": "peer"}})
    assert ["delete the space" in line for line in paper.forward().refusals] == [True] * refused


NEIGHBOR = {"address": "2001:2::1", "asn": 64501}


@pytest.mark.parametrize(
    ("peer", "own", "refused"),
    [
        ({}, {"bgp": {"routers": [{"neighbors": [NEIGHBOR]}]}}, True),
        ({"peerAddress": "2001:2:0::1"}, {"bgp": {"routers": [{"neighbors": [NEIGHBOR]}]}}, True),
        (
            {"peerAddress": "", "interface": "eth1"},
            {"bgp": {"routers": [{"neighbors": [{"interface": "eth1"}]}]}},
            True,
        ),
        ({}, {"raw": {"rawConfig": "router bgp 64500\n neighbor 2001:2::1 remote-as 64501"}}, True),
        ({"bfdProfile": "fast"}, {}, True),
        ({"peerAddress": "2001:2::2"}, {"bgp": {"routers": [{"neighbors": [NEIGHBOR]}]}}, False),
        ({}, {"bgp": {"routers": [{"vrf": "red", "neighbors": [NEIGHBOR]}]}}, False),
        (
            {},
            {"bgp": {"routers": [{"neighbors": [NEIGHBOR]}]}, "nodeSelector": {"matchLabels": {"a": "b"}}},
            False,
        ),
        (
            {"sourceAddress": "2001:2::7"},
            {"bgp": {"routers": [{"neighbors": [NEIGHBOR | {"sourceaddress": "2001:2::8"}]}]}},
            False,
        ),
    ],
)
def test_frr_k8s_that_stays_must_leave_room_for_the_speakers(peer, own, refused):
    paper = Paper(Installation(mode="frr-k8s"))
    paper.add("BGPPeer", "shared", spec={"peerAddress": "2001:2::1"} | peer)
    paper.add("FRRConfiguration", "mine", spec=own)
    assert ["BGPPeer shared" in line for line in paper.forward().refusals] == [True] * refused


@pytest.mark.parametrize(
    ("context", "relay", "added", "noted"),
    [
        ({"capabilities": {"drop": ["ALL"], "add": ["NET_RAW"]}}, "", ["NET_ADMIN", "NET_RAW"], True),
        ({"runAsUser": 0}, "", ["NET_ADMIN"], True),
        (None, "", ["NET_ADMIN", "NET_RAW"], True),
        ({"capabilities": {"add": ["NET_RAW", "NET_ADMIN"]}}, "", ["NET_RAW", "NET_ADMIN"], False),
        ({"capabilities": {"add": ["NET_RAW"]}}, "off", ["NET_RAW"], False),
        (None, "off", ["NET_RAW"], False),
    ],
)
def test_the_speaker_gets_net_admin_with_a_note_unless_the_relay_is_off(context, relay, added, noted):
    paper = Paper(Installation())
    del paper.speaker.container["securityContext"]
    paper.speaker.container.update({"securityContext": context} if context else {})
    paper.speaker.container["env"].append({"name": "VIPRING_RELAY", "value": relay})
    assert any("NET_ADMIN" in note for note in paper.forward().notes) == noted
    assert move_forward(paper).speaker.container["securityContext"]["capabilities"]["add"] == added
