"""Controller, speaker and `vipring plan` refuse the same configurations in the same words."""

import pytest

from cluster.config.reading import read_config
from controller.reconcile import Reconciler
from speaker.state import SpeakerState
from tests.unit.speaker.builders import VIP
from tests.unit.speaker.states import state
from vipring.plan.objectfiles import Objects, load
from vipring.plan.planner import plan

GOOD = "address-pools: [{name: lan, protocol: layer2, addresses: [198.18.1.0/24]}]"
WEB = f"""
kind: Service
metadata: {{name: web, namespace: default}}
spec: {{type: LoadBalancer}}
status: {{loadBalancer: {{ingress: [{{ip: {VIP}}}]}}}}
"""


def objects(data: str) -> Objects:
    metadata = "{name: config, namespace: metallb-system}"
    return load([("x", f"kind: ConfigMap\nmetadata: {metadata}\n{data}\n---\n{WEB}")])


def in_force(found: Objects) -> tuple[Reconciler, SpeakerState]:
    """A controller and a speaker that run with these objects."""
    core = Reconciler()
    core.set_service(found.services["default/web"])
    core.set_config(found.config_maps["metallb-system/config"])
    core.set_synced()
    while core.step():
        pass
    return core, state()


@pytest.mark.parametrize(
    "data",
    [
        'data: {config: "address-pools: 7"}',
        'data: {config: "address-pools: [{name: lan, colour: red}]"}',
        'data: {config.yaml: ""}',
        "binaryData: {config: /v8=}",
        f"data: {{config: '{GOOD.replace('198.18.1.0', '198.18.9.0')}'}}",
    ],
    ids=["shape", "field", "key", "encoding", "in use"],
)
def test_a_bad_configuration(data: str) -> None:
    core, speaker = in_force(objects(f"data: {{config: '{GOOD}'}}"))
    bad = objects(data)
    core.set_config(bad.config_maps["metallb-system/config"])
    speaker.config.take(read_config(bad.config_maps["metallb-system/config"]))
    assert core.config_error
    assert speaker.config.error == core.config_error
    assert any(core.config_error in error for error in plan(bad).errors)


def test_a_deleted_configuration() -> None:
    good = objects(f"data: {{config: '{GOOD}'}}")
    core, speaker = in_force(good)
    core.set_config(None)
    speaker.config.take(read_config(None))
    assert speaker.config.error == core.config_error == "the ConfigMap is missing"
    core.config = None
    speaker.decider.config = None
    core.set_config(None)
    speaker.config.take(read_config(None))
    assert speaker.config.error is core.config_error is None, "nobody can go on with an earlier one"
