"""The `Watch` stream, resumed on another node whenever it breaks."""

import asyncio
import math
from typing import Any

import grpc

from . import _outcome
from ._cluster import Cluster
from ._connection import Connection
from ._credentials import Metadata
from ._errors import closed, local_error
from ._failure import Failure
from ._proto import commands_pb2 as pb
from ._requests import Request
from ._route import backoff
from ._stream import Open, read
from ._types import Event, Gap, Progress

type _Stream = grpc.aio.UnaryStreamCall[Any, pb.WatchResponse]
type _Started = tuple[_Stream, pb.WatchStarted]

_IDLE_TIMEOUT_S = 15.0


class _Start(Request[_Started]):
    def __init__(self, message: pb.WatchRequest) -> None:
        self.group = message.group
        self._message = message

    async def send(self, channel: grpc.aio.Channel, metadata: Metadata, timeout: float) -> _Started:
        stream: _Stream = channel.unary_stream(
            "/quorate.v1.Commands/Watch", pb.WatchRequest.SerializeToString, pb.WatchResponse.FromString
        )(self._message, metadata=metadata)
        started = (await read(stream, pb.WatchResponse, timeout)).started
        if not started.cursor:
            stream.cancel()
            raise local_error("NOT_FINALIZED", "the node does not support resumable watches")
        return stream, started


class Subscription:
    """Reads only on demand, so that gRPC's flow control bounds the memory of a slow reader."""

    _stream: _Stream
    _connection: Connection

    def __init__(self, cluster: Cluster, request: pb.WatchRequest) -> None:
        self.cursor = ""
        self.retained = False
        self._cluster = cluster
        self._request = request
        self._breaks = 0

    async def open(self, deadline: float) -> None:
        await self._start(Open(self._cluster, _Start(self._request), deadline))

    def close(self) -> None:
        self._stream.cancel()
        self._connection.release(self._stream)

    async def read(self) -> Event | Gap | Progress:
        idle_timeout = self._cluster.idle_timeout or _IDLE_TIMEOUT_S
        while True:
            try:
                response = await read(self._stream, pb.WatchResponse, idle_timeout)
            except (grpc.RpcError, EOFError, TimeoutError) as error:
                if isinstance(error, TimeoutError):
                    self._connection.retire_if_silent()
                failure = self._connection.classify(error, accepted=True)
            else:
                self._breaks = 0
                self._connection.record_response()
                if item := self._item(response):
                    return item
                continue
            await self._resume(failure)

    def _item(self, response: pb.WatchResponse) -> Event | Gap | Progress | None:
        match response.WhichOneof("message"):
            case "event":
                event = response.event
                self.cursor = event.cursor
                position, source = _outcome.position(event.position), event.range or None
                # Nodes before 0.4.0 send no ID. Only this kind of cursor is the same in every delivery.
                event_id = event.id or (event.cursor if self.retained and source is None else "")
                key = event.key if event.HasField("key") else None
                return Event(event.topic, event.payload, position, event.cursor, source, event_id, key)
            case "progress":
                self.cursor = response.progress.cursor
                return Progress(self.cursor)
            case "missed":
                return Gap(response.missed.count)
        return None

    async def _start(self, call: Open[_Started]) -> None:
        self._stream, started = await call.run()
        assert call.connection is not None
        self._connection = call.connection
        self.cursor, self.retained = started.cursor, started.retained
        if self._cluster.closing:
            self.close()
            raise closed()

    async def _resume(self, failure: Failure) -> None:
        self.close()
        self._cluster.credentials.renewals.stream_ended(failure.error)
        request = pb.WatchRequest()
        request.CopyFrom(self._request)
        request.after = self.cursor  # replaces any other starting point
        call = Open(self._cluster, _Start(request), math.inf)
        delay = call.route.retry_delay(self._connection.address, failure)
        if delay is None:
            raise failure.error
        call.route.leave(self._connection.address)
        await asyncio.sleep(max(delay, backoff(self._breaks)))
        self._breaks += 1
        await self._start(call)
