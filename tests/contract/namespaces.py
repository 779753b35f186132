"""Notes which namespaces a command asks the API server about."""

import re

from cluster.api.client import ApiClient


def start_noting_namespaces(monkeypatch) -> set[str]:
    """A set that gains the namespace in the path of each request from now on."""
    found = set()
    request = ApiClient._body

    async def noting(client, method, path, *more, **params):
        found.update(re.findall("/namespaces/([^/]+)", path))
        return await request(client, method, path, *more, **params)

    monkeypatch.setattr(ApiClient, "_body", noting)
    return found
