"""Reads the speakers' Secret for `vipring status --wait-rotated`, which alone needs that right."""

import msgspec

from cluster.errors import ClusterError
from speaker.options import SECRET_FILE, fingerprint
from vipring.kube import pods
from vipring.kube.client import SourceError, Where
from vipring.kube.objects import Ref


class _Secret(msgspec.Struct):
    data: dict[str, bytes] = {}


async def stored_fingerprint(where: Where) -> str:
    """Return the fingerprint of the ring's secret as the API server has it. Raises SourceError."""
    try:
        async with where.client() as client:
            speakers = await pods.speakers(client, where.namespace)
            name = next((pod.spec.secret for pod in speakers if pod.spec.secret), "")
            if not name:
                raise SourceError(
                    f"no speaker in namespace {where.namespace} mounts a Secret, so none reloads it"
                )
            secret = await client.get(Ref("Secret", where.namespace, name).path, _Secret)
    except ClusterError as error:
        raise SourceError(str(error)) from None
    if SECRET_FILE not in secret.data:
        raise SourceError(f"the Secret {where.namespace}/{name} lacks the key {SECRET_FILE}")
    return fingerprint(secret.data[SECRET_FILE])
