"""Upgrades the last release through the API servers' address, goes back, and prints what clients lose.

It then gives the address's Service its own class, and takes that away again, both as the manual says.
The lab is that of `python -m bench.apiaddress`. It takes about three minutes.
Exits with 1 if an upgrade loses a request.
"""

import argparse
import sys
from pathlib import Path
from typing import Final

import anyio

from bench.apiaddress.results import VIPRING, Result
from bench.apiaddress.trial import ADDRESS, SERVERS, VALUES, WITHIN_S, Trial, running_trial
from bench.facts import ROOT
from bench.website import FAILURES
from chaos import install, released
from chaos.helm import RELEASE, build_image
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


async def there_and_back(trial: Trial) -> None:
    """Upgrade by Helm, roll back, and upgrade by kubectl. All commands use the address."""
    operator = Operator(trial, ADDRESS)

    async def apply() -> None:
        text = await operator.helm("template", RELEASE, _CHART, "--kube-version=1.34.0", *VALUES)
        await operator.kubectl("apply", "--filename=-", given=text)

    steps = {
        "Helm upgrades": lambda: operator.helm("upgrade", RELEASE, _CHART, "--reuse-values"),
        "Helm rolls back": lambda: operator.helm("rollback", RELEASE),
        "`helm template` and `kubectl apply` upgrade": apply,
    }
    for event, step in steps.items():
        async with trial.measure(event) as result:
            await step()
            await operator.rolled_out()
            await trial.settle()
        result.expect(not result.outages[VIPRING].lost, "requests were lost")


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


async def play(logs: Path | None, results: list[Result]) -> None:
    """Play all steps in one lab, and add their rows to `results`."""
    async with running_trial(await build_image(), results, logs, released.LATEST) as trial:
        await trial.settle()
        await there_and_back(trial)
        await change_class(trial)


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.apiaddress.upgrade",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keep the lab's logs in DIR")
    return parser.parse_args(argv)


def main(argv: list[str] | None = None) -> int:
    """Measure, and print the table."""
    args = parse(argv)
    end_as_interrupted()
    results: list[Result] = []
    status = 0
    try:
        anyio.run(play, args.logs, results)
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
