"""Runs the Pods of Jobs on a control plane without nodes, so that Helm's hooks end."""

import subprocess
import threading
from typing import Any, Final, Self

import httpx2
import msgspec

from chaos.lab.clock import now_text
from chaos.lab.kubernetes.plane import ControlPlane
from chaos.lab.objects.pods import Pod
from chaos.lab.pods.containerlogs import termination_message
from chaos.lab.pods.images import find_image
from chaos.lab.pods.podplan import Sources, environment, expand
from chaos.lab.pods.podstatus import ContainerRecord, State, pod_status, terminated, waiting

_POLL_S: Final = 0.1
_LOOPBACK: Final = ("127.0.0.1",)
_OF_JOBS: Final = {"labelSelector": "batch.kubernetes.io/job-name", "fieldSelector": "status.phase=Pending"}


class JobRunner:
    """A context manager. Each Pod is one local process with its service account's rights, and without volumes.

    A Pod whose image the lab lacks stays Pending. `logs` has the output of each run, the newest last.
    """

    def __init__(self, plane: ControlPlane) -> None:
        self.logs: list[str] = []
        self._plane = plane
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._follow, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _follow(self) -> None:
        with self._plane.client() as http:
            while not self._stop.wait(_POLL_S):
                for tree in http.get("/api/v1/pods", params=_OF_JOBS).json()["items"]:
                    if not tree["status"].get("containerStatuses"):
                        self._attend(http, tree)

    def _attend(self, http: httpx2.Client, tree: dict[str, Any]) -> None:
        pod = msgspec.convert(tree, Pod)
        (container,) = pod.spec.containers
        records = [ContainerRecord(container.name, container.image, self._run(pod))]
        now = now_text()
        status = pod_status(pod, records, pod_ips=(), host_ips=_LOOPBACK, started=now, now=now, before=())
        http.patch(
            f"/api/v1/namespaces/{pod.metadata.namespace}/pods/{pod.metadata.name}/status",
            json={"status": status},
            headers={"content-type": "application/merge-patch+json"},
        )

    def _run(self, pod: Pod) -> State:
        (container,) = pod.spec.containers
        image = find_image(container.image)
        if image is None:
            return waiting("ErrImagePull", f'the lab has no image "{container.image}"')
        variables = environment(
            pod,
            container,
            image,
            Sources({}, {}),
            pod_ips=_LOOPBACK,
            host_ips=_LOOPBACK,
            api=(_LOOPBACK[0], 0),
        )
        kubeconfig = self._plane.write_kubeconfig(pod.metadata.namespace, pod.spec.service_account_name)
        began = now_text()
        done = subprocess.run(
            image.command(container.command, [expand(word, variables) for word in container.args]),
            env=variables | {"KUBECONFIG": str(kubeconfig)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
        )
        self.logs.append(done.stdout.decode(errors="replace"))
        message = termination_message(container, done.returncode, done.stdout)
        return terminated(
            done.returncode, "Error" if done.returncode else "Completed", began, now_text(), message
        )
