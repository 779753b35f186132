"""The embedded API server, with what these tests need beside it: a record of requests, admission and reviews."""

from typing import NamedTuple

from starlette.responses import JSONResponse, PlainTextResponse

from chaos.lab.apiserver.errors import StatusError
from chaos.lab.apiserver.route import resolve
from chaos.lab.apiserver.server import ApiServer
from reporter.marks import POLICY_PREFIX
from tests.chart.helm import NAMESPACE

_ACCOUNT = f"system:serviceaccount:{NAMESPACE}:"
_REVIEWS = {"tokenreviews": {"authenticated": True}, "subjectaccessreviews": {"allowed": True}}


class Request(NamedTuple):
    """What RBAC reads of a service account's request."""

    account: str
    verb: str
    group: str
    resource: str
    namespace: str | None = None
    name: str = ""

    def is_covered_by(self, right):
        """`right` is one of `tests.chart.rendered.rights`."""
        kind, group, resource, verb, name = right
        return (
            (group, resource, verb) == (self.group, self.resource, self.verb)
            and name in ("", self.name)
            and (kind == "ClusterRole" or self.namespace == NAMESPACE)
        )


class Api(ApiServer):
    """`rights` are those of each service account. The servers at the addresses in `sick` are not ready."""

    def __init__(self, sockets, rights):
        super().__init__(sockets)
        self.rights = rights
        self.granted = set()
        self.refused = set()
        self.sick = set()
        self._usual_answer = self._app._answer
        self._app._answer = self._answer

    async def _answer(self, request):
        if request.url.path == "/readyz" and request.scope["server"][0] in self.sick:
            return PlainTextResponse("etcd failed", 500)
        user = self._tokens.get(request.headers.get("authorization", "").removeprefix("Bearer "), "")
        if not (user.startswith(_ACCOUNT) and request.url.path.startswith("/api")):
            return await self._usual_answer(request)
        account = user.removeprefix(_ACCOUNT)
        *_, group, _, resource = request.url.path.split("/")
        if resource in _REVIEWS:
            self._authorize(Request(account, "create", group, resource))
            return JSONResponse({"status": _REVIEWS[resource]}, 201)
        for needed in self._needs(account, request):
            self._authorize(needed)
        if "dryRun" in request.query_params and account.endswith("reporter"):
            raise StatusError(422, "Invalid", POLICY_PREFIX)
        return await self._usual_answer(request)

    def _needs(self, account, request):
        asked = resolve(self.store.kinds, request.method, request.url.path, request.query_params)
        resource = f"{asked.kind.plural}/{asked.subresource}".rstrip("/")
        needed = Request(
            account, asked.verb, asked.kind.group, resource, asked.namespace, asked.name or asked.only
        )
        yield needed
        # Kubernetes also demands `create` for a server-side apply of an object that does not exist.
        applies = request.headers.get("content-type", "").startswith("application/apply-patch")
        if applies and self.store.revisions.get(asked.kind.resource, (asked.namespace, asked.name)) is None:
            yield needed._replace(verb="create")

    def _authorize(self, needed):
        if not any(map(needed.is_covered_by, self.rights[needed.account])):
            self.refused.add(needed)
            raise StatusError(403, "Forbidden", f"{needed.resource} is forbidden: cannot {needed.verb}")
        self.granted.add(needed)
