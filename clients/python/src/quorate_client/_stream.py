"""Opens and reads the response streams of watches and live queries."""

import asyncio
from typing import Any, TypeVar

import grpc

from ._attempt import Attempt
from ._cluster import Call
from ._connection import Connection
from ._requests import M

# A stream, and its first message.
S = TypeVar("S", bound=tuple[grpc.aio.Call, object])


class Open(Call[S]):
    """Keeps the stream and connection of the attempt that wins, and cancels the other streams."""

    connection: Connection | None = None

    def _succeed(self, connection: Connection, response: S) -> S:
        self.connection = connection
        connection.hold(response[0])
        return response

    def _drop(self, connection: Connection) -> Attempt:
        attempt = super()._drop(connection)
        if connection is not self.connection and isinstance(attempt.result, tuple):
            attempt.result[0].cancel()
        return attempt


async def read(stream: "grpc.aio.UnaryStreamCall[Any, M]", kind: type[M], timeout: float) -> M:
    async with asyncio.timeout(timeout):
        response = await stream.read()
    if not isinstance(response, kind):
        raise EOFError("it ended the stream")
    return response
