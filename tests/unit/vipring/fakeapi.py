"""An API server of nothing but the pods of speakers and controller.

Some of them answer, some refuse, some hang and some cut the connection.
"""

import json
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Literal, override
from urllib.parse import parse_qs, parse_qsl, urlsplit

from tests.unit.vipring.query.answers import in_view

PODS = "/api/v1/namespaces/metallb-system/pods"
HANG_S = 30.0
"""Ends a hanging answer should the test not do it."""


@dataclass(frozen=True)
class FakePod:
    """One pod. `answer` is the body of its /status, an HTTP status, or what it does instead of answering.

    A function makes the body from the Service that is asked for.
    """

    node: str
    answer: bytes | Callable[[str], bytes] | int | Literal["hang", "cut", "not shown", "other Pod"]
    ready: bool = True
    phase: str = "Running"
    leaving: bool = False
    component: str = "speaker"

    def listed(self) -> dict[str, object]:
        metadata: dict[str, object] = {"name": f"{self.component}-{self.node}", "namespace": "metallb-system"}
        metadata["uid"] = f"uid-{self.component}-{self.node}"
        if self.leaving:
            metadata["deletionTimestamp"] = "2026-11-22T10:00:00Z"
        conditions = [{"type": "Ready", "status": "True" if self.ready else "False"}]
        return {
            "metadata": metadata,
            "spec": {"nodeName": self.node},
            "status": {"phase": self.phase, "conditions": conditions},
        }


@dataclass
class FakeApi:
    """What was asked, in order: names of nodes, the service asked for, and the login."""

    url: str
    kubeconfig: str
    asked: list[str] = field(default_factory=list)
    services: list[str] = field(default_factory=list)
    logins: list[str] = field(default_factory=list)


@contextmanager
def fake_api(
    directory: Path, *pods: FakePod, objects: Mapping[str, object | int] | None = None
) -> Iterator[FakeApi]:
    """Serve the pods on loopback, and `objects` by path; an HTTP status in the place of an object refuses it."""
    over = threading.Event()
    by_path: Mapping[str, FakePod] = {
        f"{PODS}/{pod.component}-{pod.node}:7472/proxy/status": pod for pod in pods
    }

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            url = urlsplit(self.path)
            if url.path in {PODS, "/api/v1/pods"} - {*(objects or ())}:
                wanted = parse_qs(url.query)["labelSelector"][0]
                self._send(
                    200, {"items": [pod.listed() for pod in pods if f"component={pod.component}" in wanted]}
                )
                return
            if objects and url.path in objects:
                found = objects[url.path]
                refusal = {"kind": "Status", "reason": "Forbidden", "message": "not you"}
                self._send(*((found, refusal) if isinstance(found, int) else (200, found)))
                return
            if url.path not in by_path:
                self._send(200, {"items": []})
                return
            pod = by_path[url.path]
            api.asked.append(pod.node)
            query = dict(parse_qsl(url.query))
            api.logins.append(query.get("uid", ""))
            if "service" in query:
                api.services.append(query["service"])
            match pod.answer:
                case "hang":
                    over.wait(HANG_S)
                    self.close_connection = True
                case "cut":
                    self.close_connection = True
                case "not shown":
                    refusal = {"kind": "Status", "reason": "NotShown", "message": "not to 198.18.0.1"}
                    self._send(403, refusal)
                case "other Pod":
                    self._send(403, {"kind": "Status", "reason": "OtherPod", "message": "not this Pod's"})
                case int(code):
                    self._send(code, {"kind": "Status", "message": "no route"})
                case body:
                    full = body(query.get("service", "")) if callable(body) else body
                    self._send(200, in_view(full, query.get("view", "")))

        def _send(self, code: int, answer: object) -> None:
            body = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
            self.send_response(code)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        @override
        def log_message(self, *args: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        api = FakeApi(f"http://127.0.0.1:{server.server_port}", str(directory / "kubeconfig"))
        Path(api.kubeconfig).write_text(kubeconfig(api.url))
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield api
        finally:
            over.set()
            server.shutdown()
            thread.join()


def kubeconfig(url: str) -> str:
    """A kubeconfig for a server that asks for no login."""
    return f"""
apiVersion: v1
kind: Config
current-context: c
contexts: [{{name: c, context: {{cluster: c, user: u}}}}]
clusters: [{{name: c, cluster: {{server: "{url}"}}}}]
users: [{{name: u, user: {{}}}}]
"""
