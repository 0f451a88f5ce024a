"""Requests: how each kind is sent, and whether it may be repeated."""

import copy
import hashlib
from abc import ABC, abstractmethod
from collections.abc import Iterator
from dataclasses import dataclass

from google.protobuf.message import Message
from grpc.aio import Channel

from ._credentials import Metadata
from ._errors import local_error
from ._failure import Failure
from ._proto import commands_pb2 as pb
from ._proto import plugins_pb2, quorate_pb2
from ._session import Session
from ._status import preserve_status

_UPLOAD_CHUNK_BYTES = 256 * 1024


class Request[T](ABC):
    """A request whose response has type `T`."""

    group: str
    # The idempotency key, if any.
    key = ""
    # The wall-clock time after which an end user must not send the request again. The deadline is not
    # enough, because its clock stops while the device sleeps.
    user_retries_end = float("inf")
    # Whether a response proves that the node leads the group.
    leader_only = False
    # Whether the request may be sent again after an ambiguous failure.
    repeatable = True
    # Whether it is also sent to another node while the first is silent.
    hedged = True

    @abstractmethod
    async def send(self, channel: Channel, metadata: Metadata, timeout: float) -> T:
        """Sends the request as a gRPC call of its own."""

    def check(self, response: T) -> T | Failure:
        """Returns the response, or the failure that it stands for."""
        return response


@dataclass
class Unary[M: Message](Request[M]):
    group: str
    method: str
    message: Message
    response: type[M]
    leader_only: bool = False
    traceparent: str = ""

    async def send(self, channel: Channel, metadata: Metadata, timeout: float) -> M:
        if self.traceparent:
            metadata += (("traceparent", self.traceparent),)
        method = channel.unary_unary(
            f"/quorate.v1.{self.method}", type(self.message).SerializeToString, self.response.FromString
        )
        response: M = await method(self.message, metadata=metadata, timeout=timeout)
        return response


class Command(Request[pb.SubmitResponse]):
    leader_only = True
    session: Session | None = None
    sequence = 0

    def __init__(
        self,
        group: str,
        route: quorate_pb2.Route | None,
        payload: bytes,
        key: str,
        traceparent: str,
        repeatable: bool,
    ) -> None:
        self.group = group
        self.route = route
        self.payload = payload
        self.size = len(payload) + (0 if route is None else len(route.key))
        self.key = key
        self.traceparent = traceparent
        self.repeatable = self.hedged = repeatable

    async def send(self, channel: Channel, metadata: Metadata, timeout: float) -> pb.SubmitResponse:
        message = pb.SubmitRequest(group=self.group, command=self.payload)
        self._identify(message)
        call = Unary(self.group, "Commands/Submit", message, pb.SubmitResponse, traceparent=self.traceparent)
        return await call.send(channel, metadata, timeout)

    def add_to(self, batch: pb.BatchRequest) -> pb.BatchedCommand:
        message = batch.commands.add(command=self.payload, traceparent=self.traceparent)
        self._identify(message)
        return message

    def check(self, response: pb.SubmitResponse) -> pb.SubmitResponse | Failure:
        result = response.outcome.WhichOneof("result")
        if result is None:
            return Failure(local_error("INTERNAL", "the response contains no outcome"), ambiguous=True)
        if result == "trapped" and response.outcome.trapped.kind == quorate_pb2.TRAP_KIND_ENTRY_FULL:
            return Failure(
                local_error("OVERLOADED", "the command was not run, because its log entry was full")
            )
        return response

    def _identify(self, message: pb.SubmitRequest | pb.BatchedCommand) -> None:
        if self.route is not None:
            message.route.CopyFrom(self.route)
        if self.session is None:
            message.idempotency_key = self.key
        else:
            ticket = message.ticket
            ticket.session.CopyFrom(self.session.id)
            ticket.sequence = self.sequence
            ticket.answered_below = self.session.answered_below


class Query(Unary[pb.QueryResponse]):
    message: pb.QueryRequest

    def __init__(self, message: pb.QueryRequest, traceparent: str = "") -> None:
        super().__init__(message.group, "Commands/Query", message, pb.QueryResponse, traceparent=traceparent)
        self.route = message.route if message.HasField("route") else None
        self.payload = message.request
        self.size = len(self.payload) + (0 if self.route is None else len(self.route.key))

    def to(self, group: str) -> Query:
        """Returns the same query, addressed to a group or range."""
        if group == self.group:
            return self
        message = copy.copy(self.message)
        message.group = group
        return Query(message, self.traceparent)

    def add_to(self, batch: pb.BatchRequest) -> pb.BatchedQuery:
        return batch.queries.add(
            request=self.payload,
            route=self.route,
            consistency=self.message.consistency,
            max_staleness_ms=self.message.max_staleness_ms,
            traceparent=self.traceparent,
        )


class Upload(Request[None]):
    group = ""
    # A healthy node is silent while it compiles the plugin.
    hedged = False

    def __init__(self, reference: str, component: bytes) -> None:
        self._component = component
        self._header = plugins_pb2.UploadPluginHeader(
            reference=reference, size_bytes=len(component), digest=hashlib.sha256(component).digest()
        )

    async def send(self, channel: Channel, metadata: Metadata, timeout: float) -> None:
        method = channel.stream_unary(
            "/quorate.v1.Plugins/Upload",
            plugins_pb2.UploadPluginRequest.SerializeToString,
            plugins_pb2.UploadPluginResponse.FromString,
        )
        call = method(self._parts(), metadata=metadata, timeout=timeout)
        async with preserve_status(call):
            await call

    def _parts(self) -> Iterator[plugins_pb2.UploadPluginRequest]:
        yield plugins_pb2.UploadPluginRequest(header=self._header)
        for start in range(0, len(self._component), _UPLOAD_CHUNK_BYTES):
            yield plugins_pb2.UploadPluginRequest(chunk=self._component[start : start + _UPLOAD_CHUNK_BYTES])
