"""A cluster with the plain manifests."""

import pytest

from tests.simulation.options import running
from tests.simulation.options.cluster import plain_manifests

anyio_backend = running.anyio_backend


@pytest.fixture
async def cluster(tmp_path):
    async with running.running(plain_manifests(), tmp_path) as made:
        yield made
