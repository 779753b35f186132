"""What a drill makes of the pod whose speaker it has ended."""

import msgspec

from vipring.drill.run import has_ended
from vipring.kube.pods import RunningPod

RUNS = {"running": {"startedAt": "2026-12-22T18:19:00Z"}}
ENDED = {"terminated": {"exitCode": 137, "finishedAt": "2026-12-22T18:19:35Z"}}
HELD_BACK = {
    "waiting": {"reason": "CrashLoopBackOff", "message": "back-off 20s restarting failed container=speaker"}
}


def pod(state, restarts=2, name="speaker-a"):
    containers = [{"name": "speaker", "restartCount": restarts, "state": state}]
    return msgspec.convert(
        {"metadata": {"name": name}, "status": {"phase": "Running", "containerStatuses": containers}},
        RunningPod,
    )


def test_a_speaker_has_ended_before_kubernetes_starts_the_next_one():
    assert not has_ended(pod(RUNS), pod(RUNS))
    for now in (pod(ENDED), pod(HELD_BACK), pod(RUNS, restarts=3), pod(RUNS, name="speaker-b"), None):
        assert has_ended(pod(RUNS), now)


def test_why_the_next_one_does_not_start_yet():
    said = [each.held_back("speaker") for each in (pod(RUNS), pod(ENDED), pod(HELD_BACK))]
    assert said == ["", "", "back-off 20s restarting failed container=speaker"]
