"""kube-proxy on a node of the lab, in the place of the lab's own data path."""

import os
import signal
import subprocess
import time
from pathlib import Path

import anyio

from chaos.lab.channel import Reply
from chaos.lab.errors import LabError
from chaos.lab.kubeconfig import kubeconfig_text, write_private
from chaos.lab.kubernetes.programs import program
from chaos.lab.plan import MGMT_NETWORK, NodePlan
from chaos.lab.settings import AgentSettings
from chaos.lab.tools import exited, nft, tool_environment

KUBE_PROXY = "kube-proxy"
"""Its name for `Lab.kill`."""


class KubeProxy:
    """The process of one node."""

    def __init__(self) -> None:
        self._started = anyio.Event()
        self._pid = 0
        self._mode = ""
        self._terminated = False

    async def run(self, node: NodePlan, settings: AgentSettings) -> None:
        """Run until the node is powered off. It starts again after SIGTERM. Raises LabError if it ends otherwise."""
        log = Path(settings.run_dir) / f"kube-proxy-{node.name}.out"
        while True:
            process = await _start(node, settings, self._mode or settings.lab.proxy_mode, log)
            self._pid = process.pid
            self._terminated = False
            self._started.set()
            await exited(process.pid)
            status = process.wait()
            if not self._terminated:
                raise LabError(f"kube-proxy on {node.name} ended with {status}; see {log}")

    async def signal(self, number: int) -> Reply:
        """Send a signal. On a booting node it arrives before kube-proxy has written a rule."""
        await self._started.wait()
        self._terminated |= number == signal.SIGTERM
        os.kill(self._pid, number)
        return Reply(at=time.monotonic(), pid=self._pid)

    async def restart(self, mode: str) -> Reply:
        """Start again in this mode, which holds until the node is powered off."""
        self._mode = mode
        return await self.signal(signal.SIGTERM)


def proxy_flags(mode: str) -> list[str]:
    """The flags of kube-proxy on any node of the lab."""
    return [
        f"--proxy-mode={mode}",
        *(["--ipvs-strict-arp"] if mode == "ipvs" else []),
        "--detect-local-mode=NodeCIDR",
        # Zero leaves the kernel's settings alone. Some of them hold for the whole machine.
        "--conntrack-max-per-core=0",
        "--conntrack-tcp-timeout-established=0s",
        "--conntrack-tcp-timeout-close-wait=0s",
        "--oom-score-adj=0",
    ]


async def masquerade_to_api(node: NodePlan) -> None:
    """A network plugin's rule: the API server's answers to Pods must come back over the management network."""
    await nft(
        "add table ip plugin\n"
        "add chain ip plugin out { type nat hook postrouting priority srcnat; }\n"
        f"add rule ip plugin out ip saddr {node.pod_network} ip daddr {MGMT_NETWORK} masquerade\n"
    )


async def _start(node: NodePlan, settings: AgentSettings, mode: str, log: Path) -> subprocess.Popen[bytes]:
    await masquerade_to_api(node)
    kubeconfig = Path(settings.run_dir) / f"kube-proxy-{node.name}.kubeconfig"
    write_private(kubeconfig, kubeconfig_text(settings.server, settings.ca_pem, settings.token))
    command = [
        str(program("kube-proxy")),
        f"--kubeconfig={kubeconfig}",
        f"--hostname-override={node.name}",
        *proxy_flags(mode),
        *(["--kube-api-content-type=application/json"] if settings.lab.kubernetes == "embedded" else []),
    ]
    with log.open("ab") as out:
        return subprocess.Popen(  # noqa: ASYNC220 - starting is short
            command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=tool_environment()
        )
