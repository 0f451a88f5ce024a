"""Opens and reads the response streams of watches and live queries."""

import asyncio
from typing import Any

import grpc
from google.protobuf.message import Message

from ._attempt import Attempt
from ._cluster import Call
from ._connection import Connection


class Open[S: tuple[grpc.aio.Call, object]](Call[S]):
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


async def read[M: Message](stream: grpc.aio.UnaryStreamCall[Any, M], kind: type[M], timeout: float) -> M:
    async with asyncio.timeout(timeout):
        response = await stream.read()
    if not isinstance(response, kind):
        raise EOFError("it ended the stream")
    return response
