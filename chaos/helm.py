"""vipring as its users install it: the image and the chart, today's or those of the last release."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final, Literal

import anyio.to_thread

from chaos import install, released
from chaos.lab.kubernetes.programs import tool
from chaos.lab.lab import Lab
from chaos.lab.tools import run_tool

HelmVersion = Literal["helm3", "helm4"]

RELEASE: Final = "vipring"
SPEAKERS: Final = f"/apis/apps/v1/namespaces/{install.NAMESPACE}/daemonsets/{RELEASE}-speaker"
_CHECKOUT: Final = Path(__file__).resolve().parent.parent


def _checkout(commit: str | None) -> Path:
    return _CHECKOUT if commit is None else released.sources(commit)


async def build_image(commit: str | None = None) -> Path:
    """The archive of `make image`, which is built unless it is up to date. The variable BASE counts, as it does there.

    Raises LabError or ChaosError.
    """
    checkout = _checkout(commit)
    base = os.environ.get("BASE") or "auto"
    await run_tool([sys.executable, str(checkout / "tools/build_image.py"), f"--base={base}"])
    return checkout / "vipring-image.tar"


class Helm:
    """The release `vipring` in a lab. Every method raises LabError with Helm's words."""

    def __init__(self, lab: Lab, version: HelmVersion, speaker_flags: Sequence[str] = ()) -> None:
        self._lab = lab
        self._version = version
        self._values = [f"--set=speaker.extraArgs[{n}]={flag}" for n, flag in enumerate(speaker_flags)]
        self.revisions: list[str | None] = []
        """The commit of each revision's chart. None is today's."""

    async def install(self, commit: str | None = None) -> None:
        """The README's command, with today's chart or with that of a commit."""
        await self._run("install", *self._chart(commit), "--wait")
        self.revisions = [commit]

    async def upgrade(self, *arguments: str, commit: str | None = None) -> None:
        """Upgrade to today's chart, or to that of a commit."""
        await self._run("upgrade", *self._chart(commit), *arguments)
        self.revisions.append(commit)

    async def roll_back(self) -> None:
        """Return to the revision before."""
        await self._run("rollback", RELEASE, "--wait")
        self.revisions.append(self.revisions[-2])

    async def uninstall(self) -> None:
        """Remove the release. Its Pods may still run afterwards."""
        await self._run("uninstall", RELEASE, "--wait")
        self.revisions = []

    async def _run(self, *arguments: str) -> None:
        program = await anyio.to_thread.run_sync(tool, self._version)
        environment = [f"HOME={self._lab.run_dir}", f"KUBECONFIG={self._lab.kubeconfig}"]
        await run_tool(
            ["env", "-i", *environment, str(program), f"--namespace={install.NAMESPACE}", *arguments]
        )

    def _chart(self, commit: str | None) -> list[str]:
        return [RELEASE, str(_checkout(commit) / "manifests/chart"), *self._values]
