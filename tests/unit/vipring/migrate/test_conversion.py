"""The settings that a converted workload keeps, gets and loses."""

import pytest

from tests.unit.vipring.migrate.installations import Installation
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.kube.objects import Ref
from vipring.migrate import values
from vipring.migrate.workloads import Workload, convert_and_note


def speaker(minor=15, mode="native"):
    return Paper(Installation(minor, mode=mode)).speaker


def convert(old):
    return convert_and_note(old, Workload(SHIPPED[Ref(old.ref.kind, "metallb-system", old.part)]), None, [])


def remove_ring(old):
    old.container["env"] = [each for name, each in old.env.items() if not name.startswith("METALLB_ML_")]
    return old


def test_a_sidecar_without_the_flag_has_no_metrics_port():
    assert speaker(mode="frr").frr_port == 0


def test_only_metallbs_controller_gets_viprings_number_of_replicas():
    old = Paper(Installation()).controller
    old.tree["spec"]["replicas"] = 5
    new = convert(old)
    assert new.tree["spec"]["replicas"] == 2
    new.tree["spec"]["replicas"] = 5
    assert convert(new).tree["spec"]["replicas"] == 5


def test_only_metallb_loses_tls_flags_without_an_https_port():
    old = speaker()
    ours = convert(speaker())
    for each in (old, ours):
        each.container["args"].append("--tls-min-version=VersionTLS13")
    assert [convert(each).flags.get("tls-min-version") for each in (old, ours)] == [None, "VersionTLS13"]


def test_an_upgrade_keeps_the_local_pref_despite_a_variable_of_metallb():
    ours = convert(speaker())
    ours.container["args"].append("--default-local-pref=50")
    ours.container["env"].append({"name": "METALLB_BGP_TYPE", "value": "frr"})
    assert convert(ours).local_pref == "50"


def test_a_container_without_a_memory_limit_gets_none():
    old = speaker()
    old.container["resources"] = {"requests": {"cpu": "1"}}
    assert convert(old).container["resources"] == {"requests": {"cpu": "1"}}


def test_a_key_that_is_mounted_already_is_not_mounted_again():
    old = speaker()
    source = {"secretKeyRef": {"name": "older", "key": "secretkey"}}
    old.container["env"].append({"name": "METALLB_ML_SECRET_KEY", "valueFrom": source})
    assert [each["name"] for each in convert(old).pod["volumes"]] == ["memberlist", "metallb-excludel2"]


def test_a_speaker_without_a_ring_gets_viprings_variables_except_those_of_the_ring():
    old = remove_ring(speaker())
    old.container["env"].remove(old.env["METALLB_NODE_NAME"])
    names = convert(old).env
    assert "METALLB_NODE_NAME" in names
    assert [name for name in names if name.startswith("METALLB_ML_")] == []


@pytest.mark.parametrize(("ours", "port"), [(False, 0), (True, 9120)])
def test_port_0_turns_off_https_only_for_metallb(ours, port):
    old = convert(speaker(16)) if ours else speaker(16)
    old.container["args"].append("--port=0")
    assert convert(old).secure_port == port


def test_a_ring_that_is_turned_on_is_refused_once():
    assert list(values.refusals({}, remove_ring(speaker()), speaker())) == [
        "old and new speakers would elect different owners: "
        "set speaker.memberlist.enabled=false, as the running speakers have it"
    ]
