"""The `LiveQuery` stream, restarted on another node whenever it breaks."""

import asyncio
import inspect
import math
import time
from collections.abc import Callable
from typing import Any, Literal

import grpc

from . import _outcome
from ._cluster import Cluster
from ._connection import Connection
from ._credentials import Metadata
from ._errors import QuorateError, Rejected, Trapped, closed, local_error
from ._failure import Failure
from ._proto import commands_pb2 as pb
from ._range_map import range_id
from ._renewals import TOKEN_REASONS, jitter
from ._requests import Query, Request
from ._route import Route, backoff, is_passing, retry_after
from ._router import MISROUTED, Router
from ._silence import Silence
from ._stream import Open, read
from ._types import Answer
from ._watch import AsyncItems

type _Stream = grpc.aio.UnaryStreamCall[Any, pb.LiveQueryResponse]
type _Started = tuple[_Stream, pb.LiveQueryResponse]

# Whether a live query's last answer is current. It is `signed-out` without a token that nodes accept.
LiveState = Literal["connecting", "live", "reconnecting", "signed-out"]
type StateCallback = Callable[[LiveState, QuorateError | None], object]

# Retried only after an answer: a node may still count the previous stream, and the token source may recover.
_RECONNECT_REASONS = {"QUOTA_EXCEEDED", "TOKEN_MISSING"}
# The backoff after a refusal. With it, a user's 100 refused queries stay below the default request limit.
_REFUSAL_DELAY_MIN_S = 0.25
_REFUSAL_DELAY_MAX_S = 10.0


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
                    return stream, message
        except grpc.aio.AioRpcError as status:
            if status.code() == grpc.StatusCode.UNIMPLEMENTED:
                raise local_error("NOT_FINALIZED", "the node does not support live queries") from None
            raise


class LiveReader:
    """Reads only on demand, so that gRPC's flow control bounds the memory of a slow reader."""

    answer: pb.QueryResponse
    _stream: _Stream
    _connection: Connection

    def __init__(
        self,
        cluster: Cluster,
        router: Router,
        query: Query,
        on_state: StateCallback | None,
        timeout: float | None,
    ) -> None:
        self._cluster = cluster
        self._router = router
        self._query = query
        self._on_state = on_state
        self._timeout = cluster.timeout if timeout is None else timeout
        self._reported: tuple[LiveState, str] | None = None
        self._renewals = cluster.credentials.renewals
        self._silence = Silence(cluster.idle_timeout)
        self._has_answer = False
        self._breaks = 0
        self._refusal_delay = 0.0

    async def connect(self, deadline: float) -> None:
        """Starts a stream, and sets `answer`."""

        async def start(owner: str) -> None:
            call = Open(self._cluster, _Start(owner, self._query), deadline)
            call.attempt_timeout = self._silence.connect_timeout(self._cluster.timeout)
            self._stream, first = await call.run()
            assert call.connection is not None
            self._connection, self.answer, self._has_answer = call.connection, first.answer, True
            self._silence.announce(first.keep_alive_ms)
            if self._cluster.closing:
                self.close()
                raise closed()

        await self._router.send(self._query.group, self._query.route, deadline, start)

    async def begin(self) -> None:
        """Waits until there is an `answer`."""
        if not self._has_answer:
            await self._report("connecting", None)
            await self._keep_trying(0)

    def close(self) -> None:
        if self._has_answer:
            self._stream.cancel()
            self._connection.release(self._stream)

    async def advance(self) -> None:
        """Waits until `answer` is a new one."""
        previous = self.answer.outcome
        while True:
            since = time.monotonic()
            try:
                message = await read(self._stream, pb.LiveQueryResponse, self._silence.limit)
            except (grpc.RpcError, EOFError, TimeoutError) as error:
                if isinstance(error, TimeoutError):
                    self._silence.timed_out()
                    self._connection.retire_if_silent()
                failure = self._connection.classify(error, accepted=True)
            else:
                self._breaks = 0
                self._silence.received(time.monotonic() - since)
                self._connection.record_response()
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
        cause = failure.error
        self._renewals.stream_ended(cause)
        route = Route(self._cluster.nodes, self._query.group, endless=True)
        hint = route.retry_delay(self._connection.address, failure)
        passing = hint is not None or cause.reason in MISROUTED
        if not (passing or self._survives(cause)):
            raise cause
        await self._report_interruption(cause, was_open=True)
        await self._keep_trying(max(hint or 0, self._delay(cause, passing=passing)))

    async def _keep_trying(self, delay: float) -> None:
        """Connects after `delay`. Raises a lasting error only if there is no state callback."""
        while True:
            await asyncio.sleep(delay)
            # An endless call would not tell the callback why it waits.
            timeout = math.inf if self._on_state is None else self._silence.connect_timeout(self._timeout)
            try:
                await self.connect(asyncio.get_running_loop().time() + timeout)
            except QuorateError as error:
                if self._cluster.closing or not self._survives(error):
                    raise
                # A key never returns to a range that the application has named.
                moved = error.reason == "WRONG_RANGE" and range_id(self._query.group) is None
                delay = self._delay(error, passing=moved or is_passing(error))
                await self._report_interruption(error, was_open=False)
            else:
                self._refusal_delay = 0
                return await self._report("live", None)

    def _survives(self, error: QuorateError) -> bool:
        # An empty token means that the user has signed out.
        may_recover = error.reason in _RECONNECT_REASONS and error.metadata.get("token") != "empty"
        return self._on_state is not None or may_recover

    def _delay(self, cause: QuorateError, *, passing: bool) -> float:
        # Renewals have a backoff of their own.
        if self._on_state is None or passing or (cause.reason in TOKEN_REASONS and self._renewals.enabled):
            delay = backoff(self._breaks)
            self._breaks += 1
        else:
            self._refusal_delay = min(
                max(2 * self._refusal_delay, _REFUSAL_DELAY_MIN_S), _REFUSAL_DELAY_MAX_S
            )
            delay = self._refusal_delay * jitter.uniform(0.5, 1)
        return max(delay, retry_after(cause))

    async def _report_interruption(self, cause: QuorateError, *, was_open: bool) -> None:
        if signed_out := self._renewals.signed_out:
            await self._report("signed-out", signed_out)
        elif cause.reason in TOKEN_REASONS and not (self._renewals.enabled or was_open):
            await self._report("signed-out", cause)
        else:
            await self._report("reconnecting" if self._has_answer else "connecting", cause)

    async def _report(self, state: LiveState, cause: QuorateError | None) -> None:
        previous, self._reported = self._reported, (state, cause.reason if cause else "")
        if self._reported == previous or self._on_state is None:
            return
        if inspect.isawaitable(result := self._on_state(state, cause)):
            # The callback may close the live query or its client, which cancels this task.
            await asyncio.shield(result)


class AsyncLive(AsyncItems[Answer | Rejected | Trapped]):
    """A query's answers, each of which replaces the previous one. Returned by `AsyncGroup.live`."""

    def __init__(self, cluster: Cluster, reader: LiveReader) -> None:
        super().__init__(cluster, reader.close)
        self._reader = reader
        self._started = False

    async def _read(self) -> Answer | Rejected | Trapped:
        await (self._reader.advance() if self._started else self._reader.begin())
        self._started = True
        try:
            return Answer(_outcome.unwrap(self._reader.answer.outcome), self._reader.answer.applied)
        except (Rejected, Trapped) as failure:
            return failure.with_traceback(None)
