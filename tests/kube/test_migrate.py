"""`vipring migrate` from MetalLB 0.16's objects and back, while a client sends echoes.

The speakers are those of tests/interop/metallb_speaker.py. MetalLB's controller and frr-k8s are programs that do
nothing.
"""

import json

import pytest

from tests.kube.migration import answering, there_and_back
from tests.lab.support.strangers import assert_nothing_leaks
from tests.unit.vipring.migrate.installations import Installation, thing

pytestmark = pytest.mark.alone


async def test_from_the_manifests_after_a_wrong_image_and_back_by_hand(tmp_path):
    async with there_and_back(Installation()) as user:
        await user.kubectl("label daemonset speaker kustomize.toolkit.fluxcd.io/name=infra")
        stopped = json.loads(
            await user.migrate("--yes", "--json", "--image=missing:1", "--timeout=3", status=1)
        )
        assert next(step for step in stopped["steps"] if not step["done"])["title"].startswith(
            "Replace the controller"
        )
        await user.all_is_kept()
        with answering("y") as terminal:
            await user.migrate("--image=vipring/vipring:other", stdin=terminal)
        await user.exercise_vipring()
        needed = "namespace/metallb-system serviceaccount/speaker secret/memberlist crd/bgppeers.metallb.io"
        for each in json.loads(await user.kubectl(f"get {needed} -o json"))["items"]:
            assert each["metadata"]["annotations"]["kustomize.toolkit.fluxcd.io/prune"] == "disabled"
        await user.migrate_by_hand("--back", f"--files={tmp_path}")
        await user.kubectl("label daemonset speaker kustomize.toolkit.fluxcd.io/name-")


@pytest.mark.slow(seconds=80)
async def test_from_helm_with_frr_k8s_by_hand_and_back():
    async with there_and_back(Installation(16, True, "frr-k8s", "lb", ("--ignore-exclude-lb",))) as user:
        for most in ("256Mi", "512Mi"):
            limits = [{"type": "Container", "max": {"memory": most}}]
            await user.apply([thing("LimitRange", "lb", "limits", spec={"limits": limits})])
            if most == "256Mi":
                assert "raise it to 512Mi" in await user.migrate("--yes", "--json", status=1)
        await user.migrate_by_hand()
        await user.exercise_vipring()
        await assert_nothing_leaks(user.lab, "lb")
        assert not await user.kubectl("get frrconfigurations,validatingwebhookconfigurations -o name")
        await user.apply([thing("ServiceL2Status", "lb", "of-another-node")])
        await user.migrate("--back", "--yes")
        assert not await user.kubectl("get servicel2statuses -o name")
