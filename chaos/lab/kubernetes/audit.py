"""What service accounts have asked a real API server for, read from its audit log."""

from collections import Counter
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

POLICY: Final = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}],
}


class Call(NamedTuple):
    """One request. `account` has no namespace, and `resource` is as in a Role: `services/status`."""

    account: str
    verb: str
    group: str
    resource: str
    namespace: str
    name: str
    code: int


class AuditLog:
    """The log of an API server that follows `POLICY`."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "audit.log"

    def mark(self) -> int:
        """The present end of the log, to pass as `since`."""
        return self.path.read_bytes().rfind(b"\n") + 1

    def requests(self, since: int = 0) -> list[Call]:
        """All requests that were answered. A watch counts when it begins."""
        found = []
        # The server may be in the middle of the last line.
        for line in self.path.read_bytes()[since:].split(b"\n")[:-1]:
            entry = msgspec.json.decode(line)
            if entry["verb"] == "watch" and entry["stage"] != "ResponseStarted":
                continue
            what = entry.get("objectRef", {})
            call = Call(
                account=entry["user"]["username"].rpartition(":")[2],
                verb=entry["verb"],
                group=what.get("apiGroup", ""),
                resource="/".join(filter(None, [what.get("resource"), what.get("subresource")])),
                namespace=what.get("namespace", ""),
                name=what.get("name", ""),
                code=entry.get("responseStatus", {}).get("code", 0),
            )
            found.append(call)
        return found

    def work(self, account: str, since: int = 0) -> Counter[str]:
        """An account's requests, as `patch services/status`. Watches and Leases go on at rest too, and are left out."""
        return Counter(
            f"{call.verb} {call.resource}"
            for call in self.requests(since)
            if call.account == account and call.verb != "watch" and call.resource != "leases"
        )
