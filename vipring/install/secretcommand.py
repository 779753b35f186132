"""The command `vipring create-secret`, which the Job in manifests/secret-job runs."""

import sys
from typing import Annotated

import anyio
import msgspec
import typer

from cluster.api.client import ApiClient
from cluster.errors import ClusterError
from vipring.daemon import sandbox
from vipring.install.objects import RING_KEY_NAME
from vipring.kube.objects import Ref
from vipring.kube.ringsecret import random_key, ring_secret
from vipring.manifests import NAMESPACE
from vipring.terminal import fail, needs_linux, tell


def create_secret(
    namespace: Annotated[
        str, typer.Option("--namespace", metavar="NAME", help="The speakers' namespace.")
    ] = NAMESPACE,
) -> None:
    """Create the ring's Secret with a random key, unless it exists. A Job runs this (docs/reference/gitops.md).

    Exit 1 if the API server cannot be reached, or refuses the Secret for another reason.
    """
    if sys.platform != "linux":
        needs_linux("create-secret", "a Job runs it: see `vipring help gitops.md`")
    if refused := sandbox.refusal():
        fail(refused)
    name = f"Secret {namespace}/{RING_KEY_NAME}"
    try:
        anyio.run(_create, namespace)
    except ClusterError as error:
        if error.status != 409:
            fail(f"{name} was not created: {error}")
        tell(f"the ring keeps its key: {name} exists")
    else:
        tell(f"created {name}")


async def _create(namespace: str) -> None:
    # The Secret has no labels and no owner, so that nothing prunes it.
    secret = ring_secret(random_key(), name=RING_KEY_NAME, namespace=namespace)
    async with ApiClient.from_env() as client:
        await client.create(Ref("Secret", namespace).path, secret, msgspec.Raw)
