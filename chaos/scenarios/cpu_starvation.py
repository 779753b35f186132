"""The owner's speaker and responder hardly get any CPU: they stall for 90 of every 100 ms."""

from chaos.instruments import recorder_figures
from chaos.scenarios.acts.pods import renew_speakers
from chaos.scenarios.model import ALWAYS, Scenario
from chaos.stage import Stage

STOP_S = 0.09
RUN_S = 0.01


async def _fault(stage: Stage, node: str) -> float:
    began = await stage.lab.throttle(node, "speaker", stage.scene.lasts_s, stop_s=STOP_S, run_s=RUN_S)
    owners = {vip: stage.lab.node_mac(owner) for vip, owner in stage.scene.owners.items()}
    stage.scene.facts["moved"] = len(
        recorder_figures.moved(stage.scene.recorder.record(), owners, since=began)
    )
    return began


# The promise allows API writes. A responder that is resumed late may have stalled for more than 0.25 s. It then
# probes and announces again, and its speaker posts an Event.
SCENARIO = Scenario(
    name="cpu-starvation",
    summary=(
        f"SIGSTOP for {STOP_S * 1000:g} ms, SIGCONT for {RUN_S * 1000:g} ms, "
        "in turn, to the owner's speaker and responder"
    ),
    fault=_fault,
    after=renew_speakers,
    detected_by=frozenset({"memberDead"}),
    lasts_s=30.0,
    promise={
        **ALWAYS,
        "two_owners_s": 0.0,
        "moved": 0,
        "lost": 0,
        "no_owner_s": 0.5,
        "outage_s": 0.5,
    },
)
