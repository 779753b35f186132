"""A stacked control plane, as kubeadm builds it.

Each node runs etcd, an API server, a controller manager and a scheduler.

An API server knows only its node's etcd, and the node's other programs know only that API server.
"""

import secrets
import shutil
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from chaos.lab.apiserver.tls import make_certificate
from chaos.lab.kubeconfig import kubeconfig_text, write_private
from chaos.lab.kubernetes import plane
from chaos.lab.kubernetes.programs import program
from chaos.lab.plan import API_ADDRESS, API_PORT, API_VIP, NodePlan
from chaos.lab.settings import LabSettings

LOOPBACK: Final = "127.0.0.1"
LOCAL_SERVER: Final = f"https://{LOOPBACK}:{API_PORT}"
ETCD_URL: Final = f"http://{LOOPBACK}:2379"
"""In a node's network namespace."""
_KUBECONFIG: Final = "local.kubeconfig"


def write_credentials(run_dir: Path, settings: LabSettings) -> tuple[str, str]:
    """Write the files that all nodes share. Returns the authority's certificate and an administrator's token."""
    addresses = [
        *(node.internal_ip for node in settings.plan().nodes),
        *(network[1] for network in settings.service_networks()),
        *(API_ADDRESS, API_VIP, LOOPBACK),
        *settings.api_addresses,
    ]
    certificate = make_certificate(list(map(str, addresses)), datetime.now(UTC))
    token = secrets.token_hex()
    plane.write_credentials(run_dir, certificate, token)
    write_private(run_dir / _KUBECONFIG, kubeconfig_text(LOCAL_SERVER, certificate.ca_pem, token))
    return certificate.ca_pem, token


def server_address(settings: LabSettings, node: NodePlan | None = None) -> str:
    """Where a node's kubelet finds an API server. Without `node`, where the first node's does."""
    servers = settings.servers()
    is_worker = node is not None and node not in servers
    return str(servers[-1].internal_ip) if settings.lone_server or is_worker else LOOPBACK


def commands(node: NodePlan, settings: LabSettings, run_dir: Path) -> dict[str, list[str]]:
    """The programs of one node, by name. Leader election and rate limits have their defaults."""
    client = [f"--kubeconfig={run_dir / _KUBECONFIG}", "--secure-port=0"]
    peers = {one.name: f"http://{one.internal_ip}:2380" for one in settings.servers()}
    if node.name not in peers:
        return {}
    election_ms = round(settings.etcd_election_s * 1000)
    return {
        "etcd": [
            *plane.etcd_command(node.name, Path("/var/lib/etcd"), ETCD_URL, peers),
            f"--election-timeout={election_ms}",
            f"--heartbeat-interval={election_ms // 10}",
        ],
        "kube-apiserver": [
            *plane.server_command(run_dir, ETCD_URL),
            f"--advertise-address={node.internal_ip}",
            f"--secure-port={API_PORT}",
            f"--service-cluster-ip-range={','.join(map(str, settings.service_networks()))}",
            *plane.FOR_KUBELETS,
            *settings.server_flags(),
        ],
        "kube-controller-manager": [
            *plane.manager_command(run_dir, plane.FOR_NODES),
            *client,
            *settings.manager_flags(),
        ],
        "kube-scheduler": [str(program("kube-scheduler")), *client],
    }


def keepalived(node: NodePlan, check_token: str | None = None) -> str:
    """keepalived.conf for API_VIP, with the default timers. The first living node has the address.

    With `check_token`, it asks /readyz every second, and the node ranks last after three failures in a row.
    """
    check = f"""
global_defs {{
  script_user root
}}
vrrp_script ready {{
  script "{shutil.which("curl")} -skf --noproxy * -m 2 -o /dev/null --oauth2-bearer {check_token} {LOCAL_SERVER}/readyz"
  interval 1
  timeout 3
  fall 3
  rise 2
  weight -50
}}"""
    track = "track_script {\n    ready\n  }"
    return f"""{check if check_token else ""}
vrrp_instance api {{
  interface eth0
  virtual_router_id 51
  priority {200 - node.index}
  virtual_ipaddress {{
    {API_VIP}
  }}
  {track if check_token else ""}
}}
"""
