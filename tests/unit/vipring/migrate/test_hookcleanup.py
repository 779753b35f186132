"""When the hook removes its own Job and rights. tests/kube/test_chart.py does it with kubectl."""

from contextlib import nullcontext

import anyio
import pytest

from cluster.errors import ApiError
from vipring.migrate.errors import MigrateError
from vipring.migrate.hook import Chart
from vipring.migrate.hookcleanup import cleaning_up

CHART = Chart("lb", "metallb", True, {}, job="metallb-hook-1", account="metallb-hook")
BINDINGS = ["lb:metallb-hook", "metallb-hook"]


class Api:
    """`answer` is the Job's field manager, or the status of an error."""

    def __init__(self, answer):
        self.answer = answer
        self.written = []

    async def get(self, _path, _model):
        if isinstance(self.answer, int):
            raise ApiError(self.answer, "", "refused")
        entry = {"manager": self.answer, "fieldsV1": {"f:spec": {"f:template": {"f:spec": {}}}}}
        return {"metadata": {"managedFields": [entry, {"manager": "kubectl-label"}]}}

    async def delete(self, path, *_):
        self.written.append(path.rpartition("/")[2])

    patch = delete


@pytest.mark.parametrize(
    ("answer", "refuses", "written"),
    [
        ("kubectl-client-side-apply", False, [CHART.job, *BINDINGS]),
        ("kubectl", True, BINDINGS),
        ("argocd-controller", False, []),
        ("argocd-controller", True, BINDINGS),
        (403, True, []),
        (403, False, []),
        (500, True, []),
    ],
)
def test_the_newest_job_cleans_up_after_kubectl_or_a_failure(answer, refuses, written):
    api = Api(answer)
    told = []

    async def run():
        async with cleaning_up(api, CHART, told.append):
            if refuses:
                raise MigrateError("refused")

    with pytest.raises(MigrateError) if refuses else nullcontext():
        anyio.run(run)
    assert (api.written, bool(told)) == (written, answer == 500)


@pytest.mark.parametrize(
    ("account", "refuses", "written"),
    [(CHART.account, True, BINDINGS), (CHART.account, False, []), ("", True, [])],
)
def test_under_helm_only_a_failure_deletes_the_charts_own_bindings(account, refuses, written):
    api = Api(403)

    async def run():
        async with cleaning_up(api, Chart("lb", "metallb", True, {}, account=account), pytest.fail):
            if refuses:
                raise MigrateError("refused")

    with pytest.raises(MigrateError) if refuses else nullcontext():
        anyio.run(run)
    assert api.written == written
