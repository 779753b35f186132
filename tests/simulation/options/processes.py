"""Runs `vipring speaker`, `controller` and `reporter` from their real entry points, all in the test's event loop."""

import math
import os
import queue
import signal
import threading
from contextlib import ExitStack
from contextvars import ContextVar
from ipaddress import ip_interface
from unittest.mock import patch

import anyio
import httpx2

from announcer.layer2.process import handle, launch
from cluster.api.tls import client_context
from tests.simulation.options.children import RelayModel, ResponderModel
from vipring.daemon import entry, logs

CURRENT = ContextVar("process")
"""The process to which the running task belongs."""
HTTP_PORT = 7472


class Process:
    """One container. `answers` tells whether the node with a packed address has power."""

    def __init__(self, program, node, address, answers):
        self.program = program
        self.node = node
        self.address = address
        self.log_level = None
        self.lines = []
        self.failure = None
        self.ended = anyio.Event()
        self.resources = ExitStack()
        self.net_admin = True
        self.uid = ""
        self._children = []
        if program == "speaker":
            self.arp = ResponderModel(ip_interface(f"{address}/24"), answers)
            self.ndp = ResponderModel(ip_interface("2001:2::1/64"), answers)
            self.relay = RelayModel()
            self._children = [self.arp, self.ndp, self.relay]
        self._send_signal, self.signals = anyio.create_memory_object_stream(math.inf)
        self._life = anyio.CancelScope()

    def start(self, tasks, argv, environ):
        """Run the entry point up to its event loop, and then that loop's work as one of `tasks`.

        The entry point has a thread, in which it waits meanwhile. So it also closes what it has opened.
        """
        reached = queue.SimpleQueue()
        may_return = threading.Event()

        def hand_over(main, live):
            reached.put((main, live))
            may_return.wait()

        def enter():
            status = None
            try:
                status = getattr(entry, self.program)(argv)
            finally:
                reached.put(status)

        thread = threading.Thread(target=enter, daemon=True)
        with (
            patch.dict(os.environ, environ, clear=True),
            patch.object(anyio, "run", hand_over),
            patch.object(logs, "configure", self._note_log_level),
            patch.object(launch, "launch", lambda _: handle.Responder(link=self.arp.link, pid=0)),
            patch.object(handle, "DeferredNdpResponder", self._ndp_handle),
            patch.object(entry, "_launch_relay", lambda: (self.relay.link, 0) if self.net_admin else None),
        ):
            thread.start()
            work = reached.get()
        assert isinstance(work, tuple), f"vipring {self.program} {argv} has exited with status {work}"
        self.resources.enter_context(self._send_signal)
        self.resources.enter_context(self.signals)
        for child in self._children:
            self.resources.callback(child.close)
        self.resources.callback(thread.join)
        self.resources.callback(may_return.set)
        tasks.start_soon(self._run, *work)

    def _note_log_level(self, *, least, **_):
        self.log_level = least

    def _ndp_handle(self, _excluded):
        return handle.Responder(link=self.ndp.link, pid=0, version=6)

    async def _run(self, main, live):
        CURRENT.set(self)
        try:
            with self.resources, self._life:
                async with anyio.create_task_group() as tasks:
                    for child in self._children:
                        tasks.start_soon(child.run)
                    await main(live)
                    tasks.cancel_scope.cancel()
        except Exception as error:  # noqa: BLE001 - the cluster raises it in the test's own task
            self.failure = error
        finally:
            self.ended.set()

    async def terminate(self):
        """Send SIGTERM, and wait for the exit."""
        self._send_signal.send_nowait(signal.SIGTERM)
        await self.ended.wait()

    def kill(self):
        self._life.cancel()

    def logged(self, event):
        return [line for line in self.lines if line["event"] == event]

    async def get(self, path, *, host="", port=HTTP_PORT, scheme="http", token="", login=True):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        verify = client_context() if scheme == "http" else False
        async with httpx2.AsyncClient(trust_env=False, verify=verify) as client:
            url = httpx2.URL(f"{scheme}://{host or self.address}:{port}{path}")
            return await client.get(url.copy_add_param("uid", self.uid) if login else url, headers=headers)

    async def status(self):
        return (await self.get("/status")).json()

    async def is_ready(self):
        return (await self.get("/readyz")).is_success
