"""The operations on one group."""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Iterable

from google.protobuf.message import Message

from . import _outcome, _validate
from ._cluster import Call, Cluster
from ._errors import QuorateError, denied_to_users, invalid
from ._live import AsyncLive, LiveReader, StateCallback
from ._proto import commands_pb2 as pb
from ._proto import consumers_pb2
from ._proto.quorate_pb2 import Route as KeyRoute
from ._requests import Command, Query, Unary
from ._router import Deduplication, Router
from ._submitter import Submitter
from ._subscription import Subscription
from ._types import Answer, Consistency, Consumer, Reply
from ._watch import AsyncFollower, AsyncWatch, take_snapshot

# A group may forget an end user's idempotency key after five minutes, and would then apply a retry again.
_USER_TIMEOUT_MAX_S = 240
_CONSISTENCIES = {
    "linearizable": pb.CONSISTENCY_LINEARIZABLE,
    "lease": pb.CONSISTENCY_LEASE,
    "bounded": pb.CONSISTENCY_BOUNDED,
    "local": pb.CONSISTENCY_LOCAL,
}


class AsyncGroup:
    """A replicated state machine. Returned by `AsyncClient.group`.

    Text is sent as UTF-8. Every method can raise `QuorateError`. Its `timeout` is in seconds, includes all
    retries, and defaults to the client's.
    """

    def __init__(
        self, cluster: Cluster, submitter: Submitter, router: Router, name: str, route: KeyRoute | None = None
    ) -> None:
        self._cluster = cluster
        self._submitter = submitter
        self._router = router
        self._route = route
        self._name = _validate.printable("a group name", name)

    @property
    def name(self) -> str:
        """The group's name, as `tenant/name`."""
        return self._name

    def for_key(self, key: bytes | str) -> AsyncGroup:
        """Returns a handle whose commands and queries go to the range that owns a routing key.

        The key has up to 4,096 bytes. Each method's guarantees also hold while ranges split and merge. An
        unsharded group owns every key. Watches and consumers still cover the whole group.
        """
        return self._with_route(key, before=False)

    def before_key(self, key: bytes | str) -> AsyncGroup:
        """Like `for_key`, for the range that owns the keys directly below `key`, as a reverse scan requires.

        The empty key selects the last range.
        """
        return self._with_route(key, before=True)

    async def submit(
        self,
        command: bytes | str,
        *,
        timeout: float | None = None,
        idempotency_key: str | None = None,
        session: bool = True,
        traceparent: str | None = None,
    ) -> Reply:
        """Applies a command exactly once, even across retries. Cancelling leaves its outcome unknown.

        End users have no sessions. Their commands get a random key, and a timeout of at most four minutes.

        Args:
            command: The payload for the plugin.
            timeout: The time limit in seconds, including all retries.
            idempotency_key: Deduplicates across calls and processes, in place of the session. A repeat
                within the group's `idempotency_retention_ms` gets the first outcome.
                An end user's keys are their own, and last for `user_idempotency_retention_ms`.
            session: If false, a command without a key is not retried once it may have reached a node.
            traceparent: The W3C Trace Context header of the caller's span.

        Raises:
            Rejected: The plugin refused the command.
            Trapped: The plugin crashed or exceeded a limit.
            QuorateError: This call did not apply the command, and will not.
            OutcomeUnknown: The command may have been applied, or may be applied later.
        """
        deadline = self._cluster.deadline(timeout)
        key = "" if idempotency_key is None else _validate.printable("`idempotency_key`", idempotency_key)
        payload, trace = _validate.payload(command), _validate.traceparent(traceparent)
        credentials = self._cluster.credentials
        if not credentials.is_user or not (key or session):
            try:
                return await self._submit(payload, key, session, trace, deadline)
            except QuorateError as error:
                if key or not session or not denied_to_users(error):
                    raise
                credentials.is_user = True
        deadline = min(deadline, asyncio.get_running_loop().time() + _USER_TIMEOUT_MAX_S)
        return await self._submit(payload, key or secrets.token_urlsafe(16), session, trace, deadline)

    async def _submit(self, payload: bytes, key: str, session: bool, trace: str, deadline: float) -> Reply:
        deduplication: Deduplication = "idempotency_key" if key else "session" if session else None
        user_retries_end = time.time() + _USER_TIMEOUT_MAX_S

        def send(owner: str) -> Awaitable[pb.SubmitResponse]:
            request = Command(owner, self._route, payload, key, trace, repeatable=deduplication is not None)
            if deduplication == "session":
                return self._submitter.submit(request, deadline)
            if key:
                request.user_retries_end = user_retries_end
            return Call(self._cluster, request, deadline).run()

        response = await self._router.send(self._name, self._route, deadline, send, deduplication)
        position, repeated = _outcome.position(response.position), response.repeated
        return Reply(_outcome.unwrap(response.outcome, position, repeated), position, repeated)

    async def query(
        self,
        query: bytes | str,
        *,
        consistency: Consistency = "linearizable",
        max_staleness: float | None = None,
        timeout: float | None = None,
        traceparent: str | None = None,
    ) -> Answer:
        """Runs a read-only query. The consistency `bounded` requires `max_staleness`, in seconds.

        Raises:
            Rejected: The plugin refused the query.
            Trapped: The plugin crashed or exceeded a limit.
        """
        deadline = self._cluster.deadline(timeout)
        request = self._query(query, consistency, max_staleness, traceparent)
        response = await self._router.send(
            self._name,
            self._route,
            deadline,
            lambda owner: Call(self._cluster, request.to(owner), deadline).run(),
        )
        return Answer(_outcome.unwrap(response.outcome), response.applied)

    async def watch(
        self,
        topics: str | Iterable[str] = (),
        *,
        key: bytes | str | None = None,
        after: str | None = None,
        after_index: int | None = None,
        from_oldest: bool = False,
        consumer: str | None = None,
        progress: bool = False,
        timeout: float | None = None,
    ) -> AsyncWatch:
        """Starts a watch, by default after the newest event. It reconnects and resumes until it is closed.

        If the group retains events, the watch yields each `Event` once, or raises `QuorateError`. Otherwise,
        it yields a `Gap` wherever events may be missing.

        Args:
            topics: The topics to receive; by default, all.
            key: Skips the events of other routing keys. Events without a known key are always delivered.
            after: Starts after this cursor.
            after_index: Starts after this log index, such as `Answer.index`. Requires retention.
            from_oldest: Starts with the oldest retained event. Requires retention.
            consumer: Starts after the last event that this consumer acknowledged. Requires retention.
            progress: Also yields `Progress`, so that a consumer can acknowledge events of other topics.
            timeout: The time limit for starting, in seconds.
        """
        deadline = self._cluster.deadline(timeout)
        if sum(start is not None for start in (after, after_index, from_oldest or None, consumer)) > 1:
            raise invalid("pass at most one of `after`, `after_index`, `from_oldest` and `consumer`")
        start = pb.WatchRequest(
            after=after,
            after_index=None if after_index is None else _validate.integer("after_index", after_index),
            consumer=consumer,
        )
        if from_oldest:
            start.from_oldest = True
        subscription = self._subscription(topics, key, start)
        await subscription.open(deadline)
        return AsyncWatch(self._cluster, subscription, progress)

    async def follow(
        self,
        query: bytes | str,
        topics: str | Iterable[str] = (),
        *,
        key: bytes | str | None = None,
        timeout: float | None = None,
    ) -> AsyncFollower:
        """Yields the answer to a linearizable query as a `Snapshot`, and then every later `Event`.

        If events were missed, the follower starts over with a new snapshot, so it needs no retention.
        `timeout` applies to the first snapshot. The query can raise `Rejected` or `Trapped` at any snapshot.
        In a sharded group, the snapshot is that of the routing key's range, and events come from all ranges.
        `key` filters the events as in `watch`. It does not route the query: use `for_key` for that.
        """
        deadline = self._cluster.deadline(timeout)
        request, subscription = self._query(query), self._subscription(topics, key, pb.WatchRequest())
        first, source = await take_snapshot(self._cluster, self._router, subscription, request, deadline)
        return AsyncFollower(self._cluster, self._router, subscription, request, first, source)

    async def live(
        self, query: bytes | str, *, timeout: float | None = None, on_state: StateCallback | None = None
    ) -> AsyncLive:
        """Yields a query's current `Answer`, and then a new one whenever it differs.

        Intermediate answers can be skipped. `Rejected` and `Trapped` are yielded instead of raised, and the
        iteration continues. It reconnects until it is closed. `timeout` applies to the first answer.

        `on_state` is a function or coroutine function. It gets each change of the `LiveState` or of its
        cause, which is an error or None. With it, this call returns at once, and the query connects while
        an answer is awaited. It reports every refusal and outage instead of raising it, and keeps trying:
        `timeout` then limits each try. An exception from the function ends the iteration.
        """
        deadline = self._cluster.deadline(timeout)
        reader = LiveReader(self._cluster, self._router, self._query(query), on_state, timeout)
        if on_state is None:
            await reader.connect(deadline)
        return AsyncLive(self._cluster, reader)

    async def create_consumer(
        self, name: str, *, from_oldest: bool = False, timeout: float | None = None
    ) -> bool:
        """Creates a consumer, by default after the newest event. Returns false if it already exists.

        The group must retain events, and keeps each one until all its consumers have acknowledged it.
        """
        message = consumers_pb2.CreateConsumerRequest(group=self._name, name=name, from_oldest=from_oldest)
        return (
            await self._consumers("Create", message, consumers_pb2.CreateConsumerResponse, timeout)
        ).created

    async def list_consumers(self, *, timeout: float | None = None) -> list[Consumer]:
        """Returns the group's consumers, sorted by name."""
        message = consumers_pb2.ListConsumersRequest(group=self._name)
        response = await self._consumers("List", message, consumers_pb2.ListConsumersResponse, timeout)
        return [
            Consumer(
                consumer.name,
                consumer.cursor,
                consumer.pending_events,
                consumer.pending_bytes,
                consumer.oldest_pending_ms if consumer.HasField("oldest_pending_ms") else None,
            )
            for consumer in response.consumers
        ]

    async def acknowledge(self, consumer: str, cursor: str, *, timeout: float | None = None) -> None:
        """Acknowledges all events up to and including `cursor`. An earlier cursor has no effect."""
        message = consumers_pb2.AcknowledgeRequest(group=self._name, name=consumer, cursor=cursor)
        await self._consumers("Acknowledge", message, consumers_pb2.AcknowledgeResponse, timeout)

    async def delete_consumer(self, name: str, *, timeout: float | None = None) -> bool:
        """Deletes a consumer. Returns false if it does not exist."""
        message = consumers_pb2.DeleteConsumerRequest(group=self._name, name=name)
        return (
            await self._consumers("Delete", message, consumers_pb2.DeleteConsumerResponse, timeout)
        ).deleted

    async def _consumers[M: Message](
        self, method: str, message: Message, response: type[M], timeout: float | None
    ) -> M:
        request = Unary(self._name, f"Consumers/{method}", message, response, leader_only=method != "List")
        return await Call(self._cluster, request, self._cluster.deadline(timeout)).run()

    def _with_route(self, key: bytes | str, before: bool) -> AsyncGroup:
        route = KeyRoute(key=_validate.routing_key(key), before=before)
        return AsyncGroup(self._cluster, self._submitter, self._router, self._name, route)

    def _query(
        self,
        query: bytes | str,
        consistency: Consistency = "linearizable",
        max_staleness: float | None = None,
        traceparent: str | None = None,
    ) -> Query:
        if consistency not in _CONSISTENCIES:
            raise invalid(f"unknown consistency {consistency!r}: expected one of {', '.join(_CONSISTENCIES)}")
        if (consistency == "bounded") != (max_staleness is not None):
            raise invalid("`max_staleness` and the consistency 'bounded' must be used together")
        message = pb.QueryRequest(
            group=self._name,
            route=self._route,
            request=_validate.payload(query),
            consistency=_CONSISTENCIES[consistency],
        )
        if max_staleness is not None:
            message.max_staleness_ms = round(_validate.seconds("max_staleness", max_staleness) * 1000)
        return Query(message, _validate.traceparent(traceparent))

    def _subscription(
        self, topics: str | Iterable[str], key: bytes | str | None, request: pb.WatchRequest
    ) -> Subscription:
        if key is not None:
            request.key = _validate.routing_key(key)
        request.group = self._name
        request.topics.extend([topics] if isinstance(topics, str) else topics)
        request.progress = True
        return Subscription(self._cluster, request)
