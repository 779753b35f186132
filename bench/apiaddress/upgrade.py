"""Upgrades the last release through the API servers' address, goes back, and prints what clients lose.

That release's Service has no class, unless you pass --own-class. A Service without one is then replaced by one
with the class, and the other way round, both as the manual says.
The lab is that of `python -m bench.apiaddress`. It takes about three minutes.
Exits with 1 if an upgrade loses a request.
"""

import argparse
import contextlib
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Final

import anyio

from bench.apiaddress.results import VIPRING, Result
from bench.apiaddress.trial import ADDRESS, SERVERS, VALUES, WITHIN_S, Trial, running_trial
from bench.facts import ROOT
from bench.website import FAILURES
from chaos import install, released
from chaos.helm import RELEASE, build_image
from chaos.lab.errors import LabError
from chaos.lab.kubernetes.programs import tool
from chaos.lab.plan import API_PORT, CLIENT
from vipring.daemon.exceptions import leaves
from vipring.terminal import end_as_interrupted

_CHART: Final = str(ROOT / "manifests" / "chart")
_NAMESPACE: Final = f"--namespace={install.NAMESPACE}"
_WORKLOADS: Final = (
    "daemonset/vipring-speaker",
    "deployment/vipring-controller",
    "deployment/vipring-reporter",
)


class Operator:
    """Runs Helm and kubectl in the client's network namespace, against the API server at `host`."""

    def __init__(self, trial: Trial, host: str) -> None:
        self._trial = trial
        self._server = f"https://{host}:{API_PORT}"
        self._environment = ("env", f"HOME={trial.lab.run_dir}", f"KUBECONFIG={trial.lab.kubeconfig}")

    async def helm(self, *arguments: str) -> str:
        """Run Helm 3, and return its output."""
        command = (str(tool("helm3")), f"--kube-apiserver={self._server}", _NAMESPACE, *arguments)
        return await self._trial.run(CLIENT.name, *self._environment, *command)

    async def kubectl(self, *arguments: str, given: str = "") -> str:
        """Run kubectl, and return its output."""
        command = ("kubectl", f"--server={self._server}", _NAMESPACE, *arguments)
        return await self._trial.run(CLIENT.name, *self._environment, *command, given=given)

    async def rolled_out(self) -> None:
        """Wait until all of vipring's Pods are replaced."""
        for workload in _WORKLOADS:
            await self.kubectl("rollout", "status", workload, f"--timeout={WITHIN_S:.0f}s")


async def there_and_back(trial: Trial, *, own_class: bool) -> None:
    """Upgrade by Helm, roll back, and upgrade by kubectl. All commands use the address."""
    operator = Operator(trial, ADDRESS)

    async def apply(*values: str) -> None:
        text = await operator.helm("template", RELEASE, _CHART, "--kube-version=1.34.0", *VALUES, *values)
        await operator.kubectl("apply", "--filename=-", given=text)

    async def apply_without_upgrade_step() -> None:
        # Kubernetes refuses the Service's new class, and kubectl applies all other objects.
        with contextlib.suppress(LabError):
            await apply()

    steps: dict[str, Callable[[], Awaitable[object]]] = {
        "Helm upgrades": lambda: operator.helm("upgrade", RELEASE, _CHART, "--reuse-values"),
        "Helm rolls back": lambda: operator.helm("rollback", RELEASE),
    }
    if own_class:
        steps["`helm template` and `kubectl apply` upgrade"] = apply
    else:
        steps["`helm template` upgrades, and ownClass=false is forgotten"] = apply_without_upgrade_step
        steps["The same with ownClass=false"] = lambda: apply("--set=apiServer.ownClass=false")
    for event, step in steps.items():
        async with trial.measure(event) as result:
            await step()
            await operator.rolled_out()
            await trial.settle()
        result.expect(not result.outages[VIPRING].lost, "requests were lost")
        image = await operator.kubectl("get", _WORKLOADS[0], "-o=jsonpath={..containers[0].image}")
        result.note = f"the speakers run {image.rpartition(':')[2]}"


async def change_class(trial: Trial) -> None:
    """Replace the Service by one with the class, and roll back to the first revision.

    A server's own address is used.
    """
    operator = Operator(trial, trial.lab.node_address(SERVERS[-1]))
    steps = {
        "The Service gets its class": (
            "upgrade",
            RELEASE,
            _CHART,
            "--reuse-values",
            "--set=apiServer.ownClass=true",
        ),
        "Helm rolls back from the class": ("rollback", RELEASE, "1"),
    }
    for event, step in steps.items():
        async with trial.measure(event) as result:
            await operator.kubectl("delete", "service/vipring-api")
            await operator.helm(*step, "--no-hooks")
            await operator.kubectl("wait", "--for=create", "endpointslice/vipring-api")
            await operator.rolled_out()
            await trial.settle()
        name = await operator.kubectl("get", "service/vipring-api", "-o=jsonpath={.spec.loadBalancerClass}")
        findings = ", ".join(sorted(await trial.findings()))
        result.note = f"class: {name or 'none'}; doctor finds: {findings or 'nothing'}"


async def play(logs: Path | None, results: list[Result], *, own_class: bool) -> None:
    """Play all steps in one lab, and add their rows to `results`."""
    values = [] if own_class else ["--set=apiServer.ownClass=false"]
    async with running_trial(await build_image(), results, logs, released.LATEST, values) as trial:
        await trial.settle()
        await there_and_back(trial, own_class=own_class)
        if not own_class:
            await change_class(trial)


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.apiaddress.upgrade",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keep the lab's logs in DIR")
    parser.add_argument("--own-class", action="store_true", help="install the last release with the class")
    return parser.parse_args(argv)


def main(argv: list[str] | None = None) -> int:
    """Measure, and print the table."""
    args = parse(argv)
    end_as_interrupted()
    results: list[Result] = []
    status = 0
    try:
        anyio.run(partial(play, args.logs, results, own_class=args.own_class))
    except* FAILURES as group:
        print(f"failed: {leaves(group)[0]}", file=sys.stderr)
        status = 1
    except* KeyboardInterrupt:
        status = 130
    # The other cases' table counts moves in the speakers' logs, which an upgrade deletes.
    print("", "| Event | vipring | Load | Note |", "|---|---|---|---|", sep="\n")
    for result in results:
        note = "; ".join(filter(None, (result.note, *result.complaints)))
        print(f"| {result.event} | {result.outages[VIPRING]} | {result.load:.0f} | {note} |")
    return status or int(any(result.complaints for result in results))


if __name__ == "__main__":
    sys.exit(main())
