"""Cancels an HTTP request when its client disconnects, so that the connection limit also limits requests.

Otherwise a client could pile up waiting requests without a bound. A cap on the waiting requests of each route would not
do: abandoned requests would fill it, and the reporter would then be refused.
"""

import anyio
from starlette.types import ASGIApp, Receive, Scope, Send


class CancelAbandoned:
    """ASGI middleware that cancels a request when its client disconnects. uvicorn alone would let it keep running.

    The middleware consumes the request's body, which no route reads.
    """

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Run the application until it has answered, or until the connection ends."""
        async with anyio.create_task_group() as tasks:

            async def cancel_on_disconnect() -> None:
                while (await receive())["type"] != "http.disconnect":
                    pass
                tasks.cancel_scope.cancel()

            tasks.start_soon(cancel_on_disconnect)
            await self._app(scope, receive, send)
            tasks.cancel_scope.cancel()
