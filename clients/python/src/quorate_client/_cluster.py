"""Runs calls against the cluster: connections, retries and failover."""

import asyncio
import copy
import math
import time
from collections.abc import Callable

from . import _fork, _validate
from ._alarms import Alarms
from ._attempt import Attempt
from ._connection import SILENCE_S, Connection
from ._credentials import Credentials
from ._errors import OutcomeUnknown, QuorateError, closed
from ._failure import Failure
from ._requests import Command, Request
from ._route import Nodes, Route

# A shorter retry is unlikely to succeed, and would turn a definite error into an unknown outcome.
RETRY_MIN_S = 0.05
# A short timeout still leaves time to try this many silent nodes.
_ATTEMPTS_MIN = 4
# A node that waits for a quorum reports the failure within this last fraction of the timeout.
_REPORTING_FRACTION = 0.2
# If later replies fill the session, the oldest command blocks their acknowledgement, and so itself. After
# this many refusals, it returns to the `Submitter` for a new sequence number.
_WINDOW_REFUSALS_MAX = 3


class Cluster:
    """The state that a client's calls share."""

    def __init__(
        self, nodes: Nodes, credentials: Credentials, timeout: float, idle_timeout: float | None, batch: bool
    ) -> None:
        self.nodes = nodes
        self.alarms = Alarms()
        self.timeout = timeout
        # The configured `watch_idle_timeout`, if any.
        self.idle_timeout = idle_timeout
        # Stops each open watch, follower and live query.
        self.on_close: set[Callable[[], None]] = set()
        self.loop: asyncio.AbstractEventLoop | None = None
        # While the client closes its sessions, it refuses new calls but still has its connections.
        self.closing = False
        self.closed = False
        self.credentials = credentials
        self._batch = batch
        self._current: dict[str, Connection] = {}
        self._open: set[Connection] = set()

    def deadline(self, timeout: float | None) -> float:
        """Admits a call, and returns its deadline on the event loop's clock."""
        _fork.enter()
        if self.closing:
            raise closed()
        loop = asyncio.get_running_loop()
        if self.loop is None:
            self.loop = loop
        elif self.loop is not loop:
            raise RuntimeError("this client belongs to another event loop; create one client per loop")
        return loop.time() + (self.timeout if timeout is None else _validate.seconds("timeout", timeout))

    def connection(self, address: str) -> Connection:
        connection = self._current.get(address)
        if connection is None or connection.retired:
            connection = self._current[address] = Connection(address, self.credentials, self._batch)
            self._open.add(connection)
            connection.closed.add_done_callback(lambda _: self._open.discard(connection))
        return connection

    async def close(self) -> None:
        self.closed = True
        self.alarms.ring_all()
        self._current.clear()
        for connection in self._open:
            connection.close()
        if self._open:
            await asyncio.wait([connection.closed for connection in self._open])


class Call[T]:
    """All attempts of one request. The deadline may be infinite.

    A slow node looks like a frozen one. So an attempt stays in flight while the request also goes to the
    next node, and the first response wins.
    """

    _ambiguous = False
    _window_refusals = 0
    _newest: Connection | None = None
    _waiter: asyncio.Future[None]

    def __init__(self, cluster: Cluster, request: Request[T], deadline: float) -> None:
        self.route = Route(cluster.nodes, request.group, deadline == math.inf)
        self._cluster = cluster
        self._request = request
        self._deadline = deadline
        # The time limit of each attempt, if the deadline is infinite.
        self.attempt_timeout = cluster.timeout
        self._in_flight: dict[Connection, Attempt] = {}

    async def run(self) -> T:
        loop = asyncio.get_running_loop()
        now = loop.time()
        silence_s = min(SILENCE_S, (self._deadline - now) / _ATTEMPTS_MIN)
        # The waiter comes first, because with eager tasks an attempt can finish as it starts.
        self._waiter = loop.create_future()
        try:
            due = self._advance(now, silence_s) if now < self._deadline else now
            while now < self._deadline:
                slot = self._cluster.alarms.add(min(due, self._deadline), self._wake)
                try:
                    await self._waiter
                finally:
                    self._cluster.alarms.remove(slot, self._wake)
                for connection, attempt in self._in_flight.items():
                    if attempt.done and not isinstance(attempt.result, Failure):
                        return self._succeed(connection, attempt.result)
                now, self._waiter = loop.time(), loop.create_future()
                for connection in [key for key, attempt in self._in_flight.items() if attempt.done]:
                    due = now + self._retry_delay(connection, now)
                if now >= due or self._cluster.closed:
                    due = self._advance(now, silence_s) if self._deadline - now > RETRY_MIN_S else math.inf
            raise self._give_up(self.route.timeout_error(self._cluster.credentials.renewals.signed_out))
        finally:
            for connection in list(self._in_flight):
                self._drop(connection)

    def _succeed(self, connection: Connection, response: T) -> T:
        if self._request.leader_only:
            self._cluster.nodes.leaders[self._request.group] = connection.address
        return response

    def _wake(self) -> None:
        if not self._waiter.done():
            self._waiter.set_result(None)

    def _advance(self, now: float, silence_s: float) -> float:
        """Starts the next attempt if that is safe. Returns the time at which to advance again."""
        if self._cluster.closed:
            raise self._give_up(closed())
        if self._cluster.credentials.is_user and time.time() > self._request.user_retries_end:
            raise self._give_up(self.route.timeout_error())
        silent, self._newest = self._newest, None
        if silent is not None and silent in self._in_flight:
            silent.retire_if_silent()
            self.route.leave(silent.address)
            if not self._request.hedged:
                if self._in_flight[silent].sent:
                    return math.inf
                self._drop(silent)
        connection = self._cluster.connection(self.route.address)
        if connection in self._in_flight:
            connection.retire_if_silent()
            self.route.leave(connection.address)
            return now + self.route.pause()
        deadline = self._deadline if self._deadline < math.inf else now + self.attempt_timeout
        attempt = self._in_flight[connection] = Attempt(self._request, now, deadline, self._wake)
        self._newest = connection
        connection.start(attempt)
        return now + silence_s

    def _retry_delay(self, connection: Connection, now: float) -> float:
        """Handles a failed attempt. Raises the call's result if it must not be retried."""
        attempt = self._drop(connection)
        failure: Failure = attempt.result
        reason = failure.error.reason
        self._ambiguous |= failure.ambiguous
        delay = self.route.retry_delay(connection.address, failure)
        if delay is None or (self._ambiguous and not self._request.repeatable):
            raise self._give_up(failure.error)
        if reason == "SESSION_WINDOW_FULL" and not (self._ambiguous or self._in_flight):
            self._window_refusals += 1
            if self._window_refusals == _WINDOW_REFUSALS_MAX:
                raise self._give_up(failure.error)
        reporting_time = (attempt.deadline - attempt.started) * _REPORTING_FRACTION
        if reason in ("NO_QUORUM", "RIGHTS_OUTDATED") and self._deadline - now <= reporting_time:
            raise self._give_up(failure.error)
        return delay

    def _drop(self, connection: Connection) -> Attempt:
        attempt = self._in_flight.pop(connection)
        if not attempt.done:
            attempt.abort()
        connection.release(attempt)
        return attempt

    def _give_up(self, error: QuorateError) -> QuorateError | OutcomeUnknown:
        ambiguous = self._ambiguous or any(attempt.sent for attempt in self._in_flight.values())
        unknown = ambiguous and (isinstance(self._request, Command) or not self._request.repeatable)
        # The callers of a broken stream share its error, but each needs its own traceback.
        result = OutcomeUnknown(error) if unknown else copy.copy(error)
        result.__cause__ = error.__cause__
        return result
