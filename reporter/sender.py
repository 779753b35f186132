"""Sends one API write and the retries that `Delivery` schedules for it."""

import time
from http import HTTPStatus

import anyio
import msgspec

from cluster.api.client import ApiClient
from cluster.api.connections import Connections
from cluster.errors import ClusterError
from reporter.delivery import Delivery
from reporter.throttle import NO_ANSWER


async def deliver(delivery: Delivery, first: ApiClient, connections: Connections) -> bool:
    """Send a write with the client `first`, and retries on new connections. Returns whether `first` got a response."""
    write = delivery.write
    changed = anyio.Event()
    answered = False

    async def attempt(client: ApiClient) -> None:
        nonlocal answered
        status = int(HTTPStatus.OK)
        text = ""
        retry_after_s = 0.0
        sent_at = time.monotonic()
        try:
            await client.patch(write.path, write.body, msgspec.Raw, write.content_type)
        except ClusterError as error:
            status = error.status
            text = str(error)
            retry_after_s = error.wait_s
        answered |= client is first and status != NO_ANSWER
        now = time.monotonic()
        delivery.receive(status, now, error=text, retry_after_s=retry_after_s, took_s=now - sent_at)
        changed.set()

    async def repeat(client: ApiClient) -> None:
        changed.set()
        wanted = delivery.take_repeat(time.monotonic())
        if wanted:
            await attempt(client)

    try:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(attempt, first)
            while not delivery.over:
                with anyio.move_on_after(delivery.next_deadline() - time.monotonic()):
                    await changed.wait()
                changed = anyio.Event()
                retry_due = delivery.handle_timer(time.monotonic())
                if retry_due:
                    tasks.start_soon(connections.once, repeat)
            tasks.cancel_scope.cancel()
    finally:
        delivery.give_up(time.monotonic())
    return answered
