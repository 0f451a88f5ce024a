"""The iterators that a generated client's `watch`, `follow_*` and `live_*` methods return."""

import asyncio
from typing import Any

from .. import _watch
from .._blocking import _Items
from .._errors import Rejected, Trapped
from .._types import Gap, Progress
from ._messages import Decoder, Method, Snapshot


class AsyncStream[T](_watch.AsyncReader[T]):
    """An asynchronous iterator over decoded items, for one reader. It skips events of unknown topics."""

    def __init__(
        self, inner: _watch.AsyncReader[Any], decoder: Decoder, query: Method[Any] | None = None
    ) -> None:
        self._inner = inner
        self._decoder = decoder
        self._query = query

    async def next(self, timeout: float | None = None) -> T:
        """Returns the next item, like `quorate_client.AsyncWatch.next`.

        Raises:
            DecodeError: The item does not have the generated type. The next call continues after it.
        """
        now = asyncio.get_running_loop().time
        deadline = None if timeout is None else now() + timeout
        with self._decoder.rejections():
            while True:
                item: T | None = self._decoder.item(await self._inner.next(timeout), self._query)
                if item is not None:
                    return item
                if deadline is not None and (timeout := deadline - now()) <= 0:
                    raise TimeoutError("only events of unknown topics arrived before the timeout")

    async def close(self) -> None:
        """Ends the iteration, and releases the stream."""
        await self._inner.close()


class AsyncWatch[T](AsyncStream[T | Gap | Progress]):
    """A group's decoded events, in order."""

    _inner: _watch.AsyncWatch

    @property
    def cursor(self) -> str:
        """The position after the items delivered so far. Pass it as `after` to continue in a new watch."""
        return self._inner.cursor

    @property
    def retained(self) -> bool:
        """Whether the watch reads retained events, and therefore has no gaps."""
        return self._inner.retained


class AsyncLive[T](AsyncStream[Snapshot[T] | Rejected | Trapped]):
    """A query's decoded answers. A rejection or a trap is an item, and the iteration continues."""


class Stream[T](_Items[T]):
    """The blocking form of `AsyncStream`."""


class Live[T](Stream[Snapshot[T] | Rejected | Trapped]):
    """The blocking form of `AsyncLive`."""


class Watch[T](Stream[T | Gap | Progress]):
    """The blocking form of `AsyncWatch`."""

    _inner: AsyncWatch[T]

    @property
    def cursor(self) -> str:
        """See `AsyncWatch.cursor`."""
        return self._inner.cursor

    @property
    def retained(self) -> bool:
        """See `AsyncWatch.retained`."""
        return self._inner.retained
