"""The cases in which an edit of a Service moves its address. The node that ranks first has no Pod."""

import contextlib
from collections.abc import AsyncIterator
from typing import Final

from chaos.relay.cases import Case
from chaos.relay.site import CLUSTER, LOCAL, Site


@contextlib.asynccontextmanager
async def _owner_without_a_pod(site: Site) -> AsyncIterator[None]:
    await site.arrange(pods={node: int(node != site.owner) for node in site.stage.nodes})
    yield
    for service in (CLUSTER, LOCAL):
        await site.set_policy(service, local=service == LOCAL)


def _policy_change(service: str, policy: str) -> Case:
    async def act(site: Site) -> None:
        await site.set_policy(service, local=policy == "Local")
        await site.settled()

    return Case(
        name=f"policy-to-{policy.lower()}",
        summary=f"the traffic policy changes to {policy}",
        setting=_owner_without_a_pod,
        act=act,
        clients=(("requests", service), ("connections", service)),
        # kube-proxy may follow later than the speakers.
        clean_s=3.0,
    )


CASES: Final = {
    case.name: case for case in (_policy_change(CLUSTER, "Local"), _policy_change(LOCAL, "Cluster"))
}
