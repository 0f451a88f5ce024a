"""The iterators that `watch` and `follow` return."""

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Self

from . import _fork, _outcome
from ._cluster import Call, Cluster
from ._errors import QuorateError, closed
from ._range_map import range_id
from ._requests import Query
from ._route import backoff
from ._router import Router
from ._subscription import Subscription
from ._types import Event, Gap, Progress, Snapshot


class AsyncReader[T](ABC):
    """Provides `async for` and `async with` in terms of `next` and `close`."""

    @abstractmethod
    async def next(self, timeout: float | None = None) -> T: ...

    @abstractmethod
    async def close(self) -> None: ...

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        return await self.next()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncItems[T](AsyncReader[T]):
    """An asynchronous iterator for one reader. It ends when it or its client is closed."""

    def __init__(self, cluster: Cluster, release: Callable[[], None]) -> None:
        self._cluster = cluster
        self._release = release
        self._reading: asyncio.Task[T] | None = None
        self._waiting = False
        self._closed = False
        cluster.on_close.add(self._stop)

    async def next(self, timeout: float | None = None) -> T:
        """Returns the next item. No item is lost if the call times out or is cancelled.

        Raises:
            TimeoutError: No item arrived within `timeout` seconds. By default, there is no limit.
            StopAsyncIteration: The iterator is closed.
            QuorateError: A permanent error, such as `EVENTS_GONE`, has closed the iterator.
        """
        _fork.enter()
        if self._closed:
            raise StopAsyncIteration
        if self._waiting:
            raise RuntimeError("another caller is already waiting for the next item")
        # Cancelling a gRPC read cancels its stream, so the read is a task that can outlive this call.
        reading = self._reading = self._reading or asyncio.create_task(self._read())
        self._waiting = True
        try:
            await asyncio.wait([reading], timeout=timeout)
        finally:
            self._waiting = False
        if not reading.done():
            raise TimeoutError(f"no item within {timeout} seconds")
        if reading.cancelled():
            raise StopAsyncIteration
        self._reading = None
        if error := reading.exception():
            self._stop()
            raise error
        self._delivered()
        return reading.result()

    async def close(self) -> None:
        """Ends the iteration, and releases the stream."""
        if not _fork.inherited:
            self._stop()

    def _stop(self) -> None:
        self._closed = True
        self._cluster.on_close.discard(self._stop)
        if self._reading is not None:
            self._reading.cancel()
        self._release()

    @abstractmethod
    async def _read(self) -> T: ...

    def _delivered(self) -> None:
        """Runs when the caller has received everything that was read."""


class AsyncWatch(AsyncItems[Event | Gap | Progress]):
    """A group's events, in order. Returned by `AsyncGroup.watch`."""

    def __init__(self, cluster: Cluster, subscription: Subscription, progress: bool) -> None:
        super().__init__(cluster, subscription.close)
        self._subscription = subscription
        self._progress = progress
        self._cursor = subscription.cursor

    @property
    def cursor(self) -> str:
        """The position after the items delivered so far. Pass it as `after` to continue in a new watch."""
        return self._cursor

    @property
    def retained(self) -> bool:
        """Whether the watch reads retained events, and therefore has no gaps."""
        return self._subscription.retained

    async def _read(self) -> Event | Gap | Progress:
        while isinstance(item := await self._subscription.read(), Progress) and not self._progress:
            self._delivered()
        return item

    def _delivered(self) -> None:
        self._cursor = self._subscription.cursor


async def take_snapshot(
    cluster: Cluster, router: Router, subscription: Subscription, query: Query, deadline: float
) -> tuple[Snapshot, int | None]:
    """Returns the query's answer, and the ID of the range that gave it.

    The watch opens first, so that no event falls between the two. After a redirect it opens again, because
    the answer would also reflect events of the key's previous range.
    """

    async def take(owner: str) -> tuple[Snapshot, int | None]:
        await subscription.open(deadline)
        try:
            response = await Call(cluster, query.to(owner), deadline).run()
            if cluster.closing:
                raise closed()
            snapshot = Snapshot(_outcome.unwrap(response.outcome), response.applied)
            return snapshot, response.range or range_id(owner)
        except BaseException:
            subscription.close()
            raise

    return await router.send(query.group, query.route, deadline, take)


class AsyncFollower(AsyncItems[Snapshot | Event]):
    """A query's answer, and then every later event. Returned by `AsyncGroup.follow`."""

    def __init__(
        self,
        cluster: Cluster,
        router: Router,
        subscription: Subscription,
        query: Query,
        first: Snapshot,
        source: int | None,
    ) -> None:
        super().__init__(cluster, subscription.close)
        self._subscription = subscription
        self._router = router
        self._query = query
        self._source = source
        self._first: Snapshot | None = first
        self._index = first.index
        self._restarts = 0

    async def _read(self) -> Snapshot | Event:
        if first := self._first:
            self._first = None
            return first
        try:
            while not isinstance(item := await self._subscription.read(), Gap):
                self._restarts = 0
                if isinstance(item, Event) and not self._in_snapshot(item):
                    return item
        except QuorateError as error:
            if error.reason not in ("EVENTS_GONE", "CURSOR_UNKNOWN"):
                raise
        self._subscription.close()
        await asyncio.sleep(backoff(self._restarts))
        self._restarts += 1
        snapshot, self._source = await take_snapshot(
            self._cluster, self._router, self._subscription, self._query, math.inf
        )
        self._index = snapshot.index
        return snapshot

    def _in_snapshot(self, event: Event) -> bool:
        return event.range in (None, self._source) and event.position.index <= self._index
