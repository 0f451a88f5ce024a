"""The `LiveQuery` stream, restarted on another node whenever it breaks."""

import asyncio
import math
from typing import Any, TypeAlias

import grpc

from . import _outcome
from ._cluster import Cluster
from ._connection import Connection
from ._credentials import Metadata
from ._errors import QuorateError, Rejected, Trapped, closed, local_error
from ._failure import Failure
from ._proto import commands_pb2 as pb
from ._requests import Query, Request
from ._route import Route, backoff, retry_after
from ._router import MISROUTED, Router
from ._stream import Open, read
from ._types import Answer
from ._watch import AsyncItems

_Stream: TypeAlias = "grpc.aio.UnaryStreamCall[Any, pb.LiveQueryResponse]"
_Started: TypeAlias = tuple[_Stream, pb.QueryResponse]

# Nodes send keep-alive messages half as often as the progress messages of a watch.
_IDLE_TIMEOUT_FACTOR = 2
# Retried only after an answer: a node may still count the previous stream, and the token source may recover.
_RECONNECT_REASONS = {"QUOTA_EXCEEDED", "TOKEN_MISSING"}


class _Start(Request[_Started]):
    def __init__(self, owner: str, query: Query) -> None:
        self.group = owner
        self._message = pb.LiveQueryRequest(group=owner, request=query.payload, route=query.route)

    async def send(self, channel: grpc.aio.Channel, metadata: Metadata, timeout: float) -> _Started:
        stream: _Stream = channel.unary_stream(
            "/quorate.v1.Commands/LiveQuery",
            pb.LiveQueryRequest.SerializeToString,
            pb.LiveQueryResponse.FromString,
        )(self._message, metadata=metadata)
        try:
            while True:
                message = await read(stream, pb.LiveQueryResponse, timeout)
                if message.HasField("answer"):
                    return stream, message.answer
        except grpc.aio.AioRpcError as status:
            if status.code() == grpc.StatusCode.UNIMPLEMENTED:
                raise local_error("NOT_FINALIZED", "the node does not support live queries") from None
            raise


class LiveReader:
    """Reads only on demand, so that gRPC's flow control bounds the memory of a slow reader."""

    answer: pb.QueryResponse
    _stream: _Stream
    _connection: Connection

    def __init__(self, cluster: Cluster, router: Router, query: Query) -> None:
        self._cluster = cluster
        self._router = router
        self._query = query
        self._breaks = 0

    async def open(self, deadline: float) -> None:
        """Starts a stream, and sets `answer`."""

        async def start(owner: str) -> None:
            call = Open(self._cluster, _Start(owner, self._query), deadline)
            self._stream, self.answer = await call.run()
            assert call.connection is not None
            self._connection = call.connection
            if self._cluster.closing:
                self.close()
                raise closed()

        await self._router.send(self._query.group, self._query.route, deadline, start)

    def close(self) -> None:
        self._stream.cancel()
        self._connection.release(self._stream)

    async def advance(self) -> None:
        """Waits until `answer` is a new one."""
        previous = self.answer.outcome
        idle_timeout = self._cluster.watch_idle_timeout * _IDLE_TIMEOUT_FACTOR
        while True:
            try:
                message = await read(self._stream, pb.LiveQueryResponse, idle_timeout)
            except (grpc.RpcError, EOFError, TimeoutError) as error:
                if isinstance(error, TimeoutError):
                    self._connection.retire_if_silent()
                failure = self._connection.classify(error, accepted=True)
            else:
                self._breaks = 0
                if message.HasField("answer"):
                    self.answer = message.answer
                    return
                continue
            await self._reconnect(failure)
            # The same answer can cost a different amount of fuel.
            previous.fuel = self.answer.outcome.fuel
            if self.answer.outcome != previous:
                return

    async def _reconnect(self, failure: Failure) -> None:
        self.close()
        route = Route(self._cluster.nodes, self._query.group, endless=True)
        hint = route.retry_delay(self._connection.address, failure)
        if failure.error.reason in _RECONNECT_REASONS:
            hint = retry_after(failure.error)
        if hint is None and failure.error.reason not in MISROUTED:
            raise failure.error
        while True:
            await asyncio.sleep(self._next_delay(hint))
            try:
                return await self.open(math.inf)
            except QuorateError as error:
                if error.reason not in _RECONNECT_REASONS:
                    raise
                hint = retry_after(error)

    def _next_delay(self, hint: float | None) -> float:
        self._breaks += 1
        return max(hint or 0, backoff(self._breaks - 1))


class AsyncLive(AsyncItems[Answer | Rejected | Trapped]):
    """A query's answers, each of which replaces the previous one. Returned by `AsyncGroup.live`."""

    def __init__(self, cluster: Cluster, reader: LiveReader) -> None:
        super().__init__(cluster, reader.close)
        self._reader = reader
        self._started = False

    async def _read(self) -> Answer | Rejected | Trapped:
        if self._started:
            await self._reader.advance()
        self._started = True
        try:
            return Answer(_outcome.unwrap(self._reader.answer.outcome), self._reader.answer.applied)
        except (Rejected, Trapped) as failure:
            return failure.with_traceback(None)
