"""The `Batch` stream, which carries the commands and queries of all callers to one node."""

import asyncio
from collections import OrderedDict
from contextlib import suppress
from functools import partial
from typing import Any

import grpc

from ._attempt import Attempt
from ._credentials import Metadata
from ._failure import Failure, from_node, unreachable
from ._proto import commands_pb2 as pb
from ._renewals import Turn
from ._requests import Command, Query
from ._status import preserve_status

# A larger request gets its own call, so that it does not delay others.
PAYLOAD_MAX_BYTES = 64 * 1024
_MESSAGE_MAX_BYTES = 256 * 1024
# An upper bound on everything in a request but its payload and routing key.
_OVERHEAD_BYTES = 900
_ALIASES_MAX = 16_384 - _MESSAGE_MAX_BYTES // _OVERHEAD_BYTES

type _Call = grpc.aio.StreamStreamCall[Any, pb.BatchResponse]


class BatchStream:
    def __init__(self, address: str) -> None:
        # A stream that stops accepting requests ends once those in flight have their results.
        self.accepting = True
        self.last_response = 0.0
        self.unanswered: dict[int, Attempt] = {}
        self._address = address
        self._unsent: OrderedDict[int, Command | Query] = OrderedDict()
        self._aliases: dict[str, int] = {}
        self._sequence = 0
        self._writable = asyncio.Event()
        self._time = asyncio.get_running_loop().time

    def add(self, attempt: Attempt, request: Command | Query) -> None:
        self._sequence += 1
        self.unanswered[self._sequence] = attempt
        self._unsent[self._sequence] = request
        attempt.abort = partial(self._remove, self._sequence)
        self._writable.set()

    async def run(self, channel: grpc.aio.Channel, metadata: Metadata, turn: Turn) -> Failure:
        """Runs the stream. Returns the result for unanswered requests, or raises the gRPC status."""
        call: _Call = channel.stream_stream(
            "/quorate.v1.Commands/Batch", pb.BatchRequest.SerializeToString, pb.BatchResponse.FromString
        )(metadata=metadata)
        writer = asyncio.create_task(self._write(call))
        try:
            async with preserve_status(call):
                async for response in call:
                    self.last_response = self._time()
                    turn.settle(None)
                    for answer in response.answers:
                        self._deliver(answer)
        finally:
            writer.cancel()
            call.cancel()
        return Failure(unreachable(self._address, "it closed the stream before responding"), ambiguous=True)

    def _remove(self, sequence: int) -> Attempt | None:
        self._unsent.pop(sequence, None)
        return self.unanswered.pop(sequence, None)

    def _deliver(self, answer: pb.BatchedAnswer) -> None:
        attempt = self._remove(answer.sequence)
        if attempt is None:
            return
        if not answer.HasField("failure"):
            attempt.finish(answer.applied if type(attempt.request) is Command else answer.queried)
            return
        failure = answer.failure
        if failure.reason == "TOKEN_INVALID":
            # A stream keeps the token that it was opened with.
            self.accepting = False
            self._writable.set()
        attempt.finish(from_node(failure.reason, failure.message, failure.metadata))

    async def _write(self, call: _Call) -> None:
        # The reader reports why the stream ended.
        with suppress(grpc.RpcError, asyncio.InvalidStateError):
            while self.accepting:
                await self._writable.wait()
                while self._unsent and not call.done():
                    await call.write(self._next_message())
                self._writable.clear()
            await call.done_writing()

    def _next_message(self) -> pb.BatchRequest:
        if len(self._aliases) > _ALIASES_MAX:
            self._aliases.clear()
        batch, size, now = pb.BatchRequest(), 0, self._time()
        while self._unsent:
            sequence, request = next(iter(self._unsent.items()))
            size += request.size + _OVERHEAD_BYTES
            if size > _MESSAGE_MAX_BYTES:
                break
            del self._unsent[sequence]
            attempt = self.unanswered[sequence]
            if attempt.deadline <= now:
                continue
            alias = self._aliases.get(request.group)
            if alias is None:
                alias = self._aliases[request.group] = len(self._aliases)
                batch.groups.add(number=alias, name=request.group)
            message = request.add_to(batch)
            message.sequence = sequence
            message.group = alias
            message.timeout_ms = int((attempt.deadline - now) * 1000) or 1
            attempt.sent = True
        return batch
