"""A real control plane in the caller's network namespace: etcd, kube-apiserver and kube-controller-manager."""

import json
import secrets
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path
from typing import Final, Self

import httpx2

from chaos.lab.apiserver.server import listening_socket
from chaos.lab.apiserver.store import SERVICE_NETWORK, SERVICE_NETWORK6
from chaos.lab.apiserver.tls import ServerCertificate, make_certificate
from chaos.lab.errors import DeadlineError, LabError
from chaos.lab.kubeconfig import kubeconfig_text, write_private
from chaos.lab.kubernetes.audit import POLICY, AuditLog
from chaos.lab.kubernetes.programs import program
from cluster.api.tls import ClientTls

HOUSEKEEPING: Final = ("serviceaccount", "root-ca-cert-publisher", "namespace", "garbagecollector", "job")
"""The control loops that a cluster without nodes needs."""
FOR_NODES: Final = (
    *HOUSEKEEPING,
    *("daemonset", "deployment", "replicaset"),
    *("endpoint", "endpointslice"),
    *("nodelifecycle", "taint-eviction-controller", "podgc"),
)
"""Those that a lab with nodes needs."""
_LOOPBACK: Final = "127.0.0.1"
_ALONE: Final = ("--leader-elect=false", "--secure-port=0")
_UNTHROTTLED: Final = (*_ALONE, "--kube-api-qps=200", "--kube-api-burst=200")
_START_WITHIN_S: Final = 120.0
# The plugin adds a projected volume. The lab's nodes mount tokens without one.
_FOR_SIMULATED_NODES: Final = ("--allow-privileged", "--disable-admission-plugins=ServiceAccount")
# A privileged Pod could write the machine's sysctls and cgroups.
FOR_KUBELETS: Final = ("--allow-privileged=false", "--kubelet-preferred-address-types=InternalIP")


class ControlPlane:
    """A context manager: entering returns when the API server is ready, and leaving ends all programs. Raises LabError.

    `directory` gets their files and their output, NAME.out. Without `controllers` no controller manager runs.
    With `kubelets` a scheduler runs too, Pods get their tokens as a volume, and none may be privileged.
    A `throttled` controller manager has the default rate limits and leader election.
    `token` and `kubeconfig` are an administrator's.
    """

    def __init__(
        self,
        directory: Path,
        *,
        address: str = _LOOPBACK,
        port: int = 0,
        service_networks: Sequence[IPv4Network | IPv6Network] = (SERVICE_NETWORK, SERVICE_NETWORK6),
        controllers: Sequence[str] = HOUSEKEEPING,
        server_flags: Sequence[str] = (),
        manager_flags: Sequence[str] = (),
        kubelets: bool = False,
        throttled: bool = False,
    ) -> None:
        free, etcd, peer = _free_ports(3)
        names = [address, _LOOPBACK, *(str(network[1]) for network in service_networks)]
        self._certificate = make_certificate([*names, "kubernetes.default.svc"], datetime.now(UTC))
        self.directory = directory
        self.url = f"https://{address}:{port or free}"
        self.etcd_url = f"http://{_LOOPBACK}:{etcd}"
        self.token = secrets.token_hex()
        self.ca_pem = self._certificate.ca_pem
        self.kubeconfig = directory / "admin.kubeconfig"
        self.audit = AuditLog(directory)
        self._peer_url = f"http://{_LOOPBACK}:{peer}"
        self._server_flags = [
            f"--bind-address={address}",
            f"--advertise-address={address}",
            f"--secure-port={port or free}",
            f"--service-cluster-ip-range={','.join(map(str, service_networks))}",
            *(FOR_KUBELETS if kubelets else _FOR_SIMULATED_NODES),
            *server_flags,
        ]
        self._kubelets = kubelets
        self._controllers = controllers
        self._manager_flags = [*(["--secure-port=0"] if throttled else _UNTHROTTLED), *manager_flags]
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._database = ExitStack()
        self._server = ExitStack()
        self._clients = ExitStack()
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        write_private(self.kubeconfig, kubeconfig_text(self.url, self.ca_pem, self.token))
        write_credentials(self.directory, self._certificate, self.token)
        with ExitStack() as stack:
            stack.callback(self._stop)
            self._start()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def start_server(self, *flags: str) -> None:
        """Start the API server again, with more flags, and wait until it is ready."""
        command = self._prepare_server()
        self._server.enter_context(self.running("kube-apiserver", [*command, *flags]))
        self._wait_for("/readyz", "kube-apiserver")
        self._wait_for("/api/v1/namespaces/default/services/kubernetes", "kube-apiserver")

    def stop_server(self) -> None:
        """Kill the API server. etcd keeps the objects."""
        self._server.close()

    def back_up(self) -> None:
        """Copy etcd's data, for `restore`."""
        etcd = self._processes["etcd"]
        shutil.rmtree(self.directory / "backup", ignore_errors=True)
        etcd.send_signal(signal.SIGSTOP)
        try:
            shutil.copytree(self.directory / "etcd", self.directory / "backup")
        finally:
            etcd.send_signal(signal.SIGCONT)

    def restore(self) -> None:
        """Stop the whole control plane, and start it from the last backup. The revision goes back to the backup's."""
        self._stop()
        shutil.rmtree(self.directory / "etcd")
        shutil.copytree(self.directory / "backup", self.directory / "etcd")
        self._start()

    def _start(self) -> None:
        self._database.enter_context(self.running("etcd", self._etcd()))
        self.start_server()
        if self._kubelets:
            scheduler = [str(program("kube-scheduler")), f"--kubeconfig={self.kubeconfig}", *_ALONE]
            self._clients.enter_context(self.running("kube-scheduler", scheduler))
        if self._controllers:
            self._clients.enter_context(self.running("kube-controller-manager", self._manager()))
            self._wait_for("/api/v1/namespaces/default/serviceaccounts/default", "kube-controller-manager")

    def _stop(self) -> None:
        with self._database, self._server:
            self._clients.close()

    @contextmanager
    def running(self, name: str, command: Sequence[str]) -> Iterator[subprocess.Popen[bytes]]:
        """A process that is killed at the end of the block, or when this process ends."""
        with (
            (self.directory / f"{name}.out").open("ab") as out,
            subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *command], stdin=subprocess.DEVNULL, stdout=out, stderr=out
            ) as process,
        ):
            self._processes[name] = process
            try:
                yield process
            finally:
                process.kill()

    def output(self, name: str) -> str:
        """What the processes of this name have printed."""
        return (self.directory / f"{name}.out").read_text(encoding="utf-8", errors="replace")

    def mint_token(self, namespace: str, account: str, *, bound_to: str = "") -> str:
        """A token of a service account. With `bound_to` it is valid only while the Secret of that name exists."""
        spec: dict[str, object] = {"expirationSeconds": 86400}
        if bound_to:
            spec["boundObjectRef"] = {"apiVersion": "v1", "kind": "Secret", "name": bound_to}
        with self.client() as http:
            answer = http.post(
                f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token", json={"spec": spec}
            )
        if not answer.is_success:
            raise LabError(f"a token for {namespace}/{account}: {answer.json()['message']}")
        return str(answer.json()["status"]["token"])

    def write_kubeconfig(self, namespace: str, account: str) -> Path:
        """Write a kubeconfig of a service account. As in a Pod, its new token is in a file: ACCOUNT.token beside it."""
        token = self._write_file(f"{account}.token", self.mint_token(namespace, account))
        return self._write_file(f"{account}.kubeconfig", kubeconfig_text(self.url, self.ca_pem, token))

    def client(self) -> httpx2.Client:
        """An administrator's."""
        return httpx2.Client(
            base_url=self.url,
            verify=ClientTls(ca_data=self.ca_pem.encode()).contexts()[0],
            headers={"authorization": f"Bearer {self.token}"},
            timeout=30,
            trust_env=False,
        )

    def _wait_for(self, path: str, name: str) -> None:
        deadline = time.monotonic() + _START_WITHIN_S
        with self.client() as http:
            while time.monotonic() < deadline:
                with suppress(httpx2.TransportError):
                    if http.get(path).is_success:
                        return
                for needed in ("etcd", name):
                    if self._processes[needed].poll() is not None:
                        raise LabError(f"{needed} has ended: {self.output(needed)[-600:]}")
                time.sleep(0.1)  # between two looks
        raise DeadlineError(f"{name} is not ready after {_START_WITHIN_S:g} s: {self.output(name)[-600:]}")

    def _write_file(self, name: str, text: str) -> Path:
        write_private(self.directory / name, text)
        return self.directory / name

    def _etcd(self) -> list[str]:
        return etcd_command("lab", self.directory / "etcd", self.etcd_url, {"lab": self._peer_url})

    def _prepare_server(self) -> list[str]:
        """Write the audit policy, and return the API server's command."""
        command = server_command(self.directory, self.etcd_url)
        policy = self._write_file("audit.json", json.dumps(POLICY))
        return [
            *command,
            "--endpoint-reconciler-type=none",
            f"--audit-policy-file={policy}",
            f"--audit-log-path={self.audit.path}",
            *self._server_flags,
        ]

    def _manager(self) -> list[str]:
        command = manager_command(self.directory, self._controllers)
        return [*command, f"--kubeconfig={self.kubeconfig}", *self._manager_flags]


def write_credentials(directory: Path, certificate: ServerCertificate, token: str) -> None:
    """Write the files that `server_command` and `manager_command` name. The token is an administrator's."""
    files = {
        "server.crt": certificate.certificate_pem,
        "server.key": certificate.key_pem,
        "ca.crt": certificate.ca_pem,
        "tokens.csv": f"{token},admin,1,system:masters\n",
    }
    for name, text in files.items():
        write_private(directory / name, text)


def etcd_command(name: str, data: Path, url: str, peers: Mapping[str, str]) -> list[str]:
    """The member `name`, which serves its clients at `url`. `peers` has the peer URL of every member."""
    etcd = str(program("etcd"))
    known = subprocess.run([etcd, "--help"], capture_output=True, text=True, check=False)
    # kubeadm's interval, where etcd has the flag: before 3.6 there are no notifications without a request.
    progress = "--watch-progress-notify-interval"
    return [
        etcd,
        f"--name={name}",
        f"--data-dir={data}",
        f"--listen-client-urls={url}",
        f"--advertise-client-urls={url}",
        f"--listen-peer-urls={peers[name]}",
        f"--initial-advertise-peer-urls={peers[name]}",
        f"--initial-cluster={','.join(map('='.join, peers.items()))}",
        "--unsafe-no-fsync",
        "--log-level=warn",
        *([f"{progress}=5s"] if f"\n  {progress}" in known.stdout + known.stderr else []),
    ]


def server_command(directory: Path, etcd_url: str) -> list[str]:
    """kube-apiserver without its addresses."""
    certificate = directory / "server.crt"
    key = directory / "server.key"
    return [
        str(program("kube-apiserver")),
        f"--etcd-servers={etcd_url}",
        f"--tls-cert-file={certificate}",
        f"--tls-private-key-file={key}",
        f"--token-auth-file={directory / 'tokens.csv'}",
        "--authorization-mode=RBAC",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-account-key-file={certificate}",
        f"--service-account-signing-key-file={key}",
        "--profiling=false",
    ]


def manager_command(directory: Path, controllers: Sequence[str]) -> list[str]:
    """kube-controller-manager without its kubeconfig."""
    return [
        str(program("kube-controller-manager")),
        f"--root-ca-file={directory / 'ca.crt'}",
        f"--controllers={','.join(controllers)}",
    ]


def _free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(listening_socket(_LOOPBACK)).getsockname()[1] for _ in range(count)]
