"""An API server on loopback, with TLS and lasting connections, that serves a generated `Cluster`."""

import contextlib
import threading
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import msgspec

from chaos.lab.apiserver.tls import make_certificate
from chaos.lab.kubeconfig import kubeconfig_text
from tests.clusters import Cluster

HANG_S = 60.0
"""Ends a hanging answer should the test not do it."""
BALLAST = {
    "managedFields": [{"manager": "kubectl", "fieldsV1": {f"f:field{number}": {} for number in range(80)}}]
}
"""Gives an object the size of a real one."""


class ClusterApi(ThreadingHTTPServer):
    """`cluster` may be replaced at any time. The speakers and reporters of its dead nodes hang.

    `refused` has an HTTP status for the last part of a path. `asked` counts requests by that part, or by node and view.
    `delay_s` is a round trip, of which a new connection takes four. `edit` may change each status before it is sent.
    Each Service has a ready endpoint on each node in `serving`. Each Pod has the `volumes`.
    `lists` and `documents` are served in place of the generated ones, by the last part of a path.
    """

    request_queue_size = 512

    def __init__(self, cluster: Cluster, directory: Path):
        super().__init__(("127.0.0.1", 0), _Handler)
        certificate = make_certificate(["127.0.0.1", "kubernetes.default.svc"], datetime.now(UTC))
        self.socket = certificate.context().wrap_socket(
            self.socket, server_side=True, do_handshake_on_connect=False
        )
        self.kubeconfig = str(directory / "kubeconfig")
        Path(self.kubeconfig).write_text(
            kubeconfig_text(f"https://127.0.0.1:{self.server_port}", certificate.ca_pem, "none")
        )
        self.cluster = cluster
        self.refused: dict[str, int] = {}
        self.asked: Counter[str | tuple[str, str]] = Counter()
        self.lists: dict[str, list] = {}
        self.documents: dict[str, object] = {}
        self.delay_s = 0.0
        self.serving: tuple[str, ...] = ()
        self.volumes: list[dict] = []
        self.edit = lambda status: status
        self.over = threading.Event()

    def handle_error(self, request, client_address):
        """A client that gives up is no error."""

    def answer(self, path: str, query: dict[str, str]) -> object | None:
        """The body of an answer; None for one that hangs."""
        cluster = self.cluster
        kind = path.rpartition("/")[2]
        if kind in self.documents:
            return self.documents[kind]
        if kind != "status":
            self.asked[kind] += 1
            given = kind in self.lists and "labelSelector" not in query
            items = self.lists[kind] if given else getattr(self, f"_{kind}")(query)
            if given and "/namespaces/" in path:
                items = [each for each in items if each["metadata"]["namespace"] == path.split("/")[-2]]
            start = int(query.get("continue", 0))
            limit = int(query["limit"])
            more = str(start + limit) if start + limit < len(items) else ""
            return {"metadata": {"continue": more}, "items": items[start : start + limit]}
        component, _, node = path.split("/")[6].partition(":")[0].partition("-")
        if component == "controller":
            return cluster.controller()
        if component == "reporter":
            return None if node in cluster.dead else cluster.reporter(node)
        self.asked[node, query.get("view", "")] += 1
        if node in cluster.dead:
            return None
        return self.edit(cluster.status(node, query.get("view", "")))

    def _meta(self, key, **more):
        namespace, _, name = key.rpartition("/")
        return {
            "name": name,
            "namespace": namespace,
            "creationTimestamp": self.cluster.ago(7200),
            **BALLAST,
            **more,
        }

    def _pods(self, query):
        component = query["labelSelector"].partition("app=metallb,component=")[2]
        nodes = {
            "speaker": self.cluster.nodes,
            "controller": self.cluster.alive[:1],
            "reporter": self.cluster.reporters,
        }.get(component, ())
        return [
            {
                "metadata": self._meta(f"metallb-system/{component}-{node}"),
                "spec": {
                    "nodeName": node,
                    "containers": [{"name": component, "args": [component, "--ml-bindaddr=$(IP)"]}],
                    "volumes": self.volumes,
                },
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
            }
            for node in nodes
        ]

    def _nodes(self, _query):
        ready = {"conditions": [{"type": "Ready", "status": "True"}]}
        return [{"metadata": self._meta(name), "status": ready} for name in self.cluster.nodes]

    def _daemonsets(self, _query):
        count = len(self.cluster.nodes)
        status = {"desiredNumberScheduled": count, "currentNumberScheduled": count}
        return [{"metadata": self._meta("metallb-system/speaker"), "status": status}]

    def _deployments(self, _query):
        return []

    def _endpointslices(self, _query):
        keys = (row.services[0].partition("/") for row in self.cluster.rows)
        return [
            {
                "metadata": self._meta(f"{namespace}/{name}", labels={"kubernetes.io/service-name": name}),
                "endpoints": [
                    {"nodeName": node, "targetRef": {"namespace": namespace, "name": f"{name}-{node}"}}
                    for node in self.serving
                ],
            }
            for namespace, _, name in keys
        ]

    def _services(self, _query):
        return [
            {
                "metadata": self._meta(row.services[0], annotations={"note": "a password"}),
                "spec": {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80}]},
                "status": {"loadBalancer": {"ingress": [{"ip": row.address}]}},
            }
            for row in self.cluster.rows
        ]


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: ClusterApi
    warm = False

    def do_GET(self):
        self.server.over.wait(self.server.delay_s * (1 if self.warm else 4))
        self.warm = True
        url = urlsplit(self.path)
        code = self.server.refused.get(url.path.rpartition("/")[2], 200)
        refusal = {"kind": "Status", "reason": "Forbidden", "message": "not you"}
        answer = self.server.answer(url.path, dict(parse_qsl(url.query))) if code == 200 else refusal
        if answer is None:
            self.server.over.wait(HANG_S)
            self.close_connection = True
            return
        body = msgspec.json.encode(answer)
        self.send_response(code)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        pass


@contextlib.contextmanager
def served(cluster: Cluster, directory: Path) -> Iterator[ClusterApi]:
    """Serve the cluster, with its kubeconfig in the directory."""
    with ClusterApi(cluster, directory) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield server
        finally:
            server.over.set()
            server.shutdown()
            thread.join()
