"""The blocking API, which runs the asyncio client on one background thread."""

import asyncio
import atexit
import functools
import inspect
import threading
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Concatenate, Self

from . import _fork, _gevent
from ._client import TIMEOUT_S, AsyncClient
from ._credentials import FilePath
from ._errors import Rejected, Trapped
from ._group import AsyncGroup
from ._live import StateCallback
from ._types import Answer, Event, Gap, Progress, Snapshot
from ._watch import AsyncReader, AsyncWatch

_lock = threading.Lock()
_loop: asyncio.AbstractEventLoop | None = None


def _run[**P, T](function: Callable[P, Coroutine[Any, Any, T]], /, *args: P.args, **kwargs: P.kwargs) -> T:
    global _loop
    _fork.enter()
    with _lock:
        if _loop is None and _gevent.is_active():
            _loop = _gevent.start_event_loop()
        elif _loop is None:
            _loop = asyncio.new_event_loop()
            threading.Thread(target=_loop.run_forever, name="quorate-client", daemon=True).start()
    future = asyncio.run_coroutine_threadsafe(function(*args, **kwargs), _loop)
    try:
        if _gevent.is_active():
            _gevent.wait(future)
        return future.result()
    finally:
        # After a `KeyboardInterrupt`, the call must not continue in the background.
        future.cancel()


def _wrapping[**P, T, U](
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]], wrap: Callable[[T], U]
) -> Callable[Concatenate[Any, P], U]:
    """Derives a blocking method with the parameters and documentation of `method`, and wraps its result."""

    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> U:
        return wrap(_run(method, self._inner, *args, **kwargs))

    functools.update_wrapper(call, method)
    if isinstance(wrap, type):
        vars(call)["__signature__"] = inspect.signature(method).replace(return_annotation=wrap)
    return call


def _blocking[**P, T](
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Any, P], T]:
    return _wrapping(method, lambda result: result)


class _Items[T]:
    def __init__(self, inner: AsyncReader[T]) -> None:
        self._inner = inner

    def next(self, timeout: float | None = None) -> T:
        """Returns the next item. No item is lost if the call times out.

        Raises:
            TimeoutError: No item arrived within `timeout` seconds. By default, there is no limit.
            StopIteration: The iterator or its client is closed.
            QuorateError: A permanent error, such as `EVENTS_GONE`, has closed the iterator.
        """
        try:
            return _run(self._inner.next, timeout)
        except StopAsyncIteration:
            raise StopIteration from None

    def close(self) -> None:
        """Ends the iteration, even if another thread is waiting in it, and releases the stream."""
        if not _fork.inherited:
            _run(self._inner.close)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        return self.next()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Watch(_Items[Event | Gap | Progress]):
    """An iterator over a group's events, for one reader. Returned by `Group.watch`."""

    _inner: AsyncWatch

    @property
    def cursor(self) -> str:
        """The position after the items delivered so far. Pass it as `after` to continue in a new watch."""
        return self._inner.cursor

    @property
    def retained(self) -> bool:
        """Whether the watch reads retained events, and therefore has no gaps."""
        return self._inner.retained


class Follower(_Items[Snapshot | Event]):
    """An iterator over a query's answer and every later event, for one reader. Returned by `Group.follow`."""


class Live(_Items[Answer | Rejected | Trapped]):
    """An iterator over a query's answers, for one reader. Returned by `Group.live`."""


class Group:
    """The blocking form of `AsyncGroup`. Returned by `Client.group`."""

    def __init__(self, inner: AsyncGroup) -> None:
        self._inner = inner

    @property
    def name(self) -> str:
        """The group's name, as `tenant/name`."""
        return self._inner.name

    def for_key(self, key: bytes | str) -> Group:
        """Returns a handle whose calls go to the range that owns a routing key. See `AsyncGroup.for_key`."""
        return Group(self._inner.for_key(key))

    def before_key(self, key: bytes | str) -> Group:
        """Returns a handle for the range directly below a key. See `AsyncGroup.before_key`."""
        return Group(self._inner.before_key(key))

    def live(
        self, query: bytes | str, *, timeout: float | None = None, on_state: StateCallback | None = None
    ) -> Live:
        """Yields a query's answers like `AsyncGroup.live`. `on_state` runs in a worker thread."""
        callback = (
            None if on_state is None else lambda state, cause: asyncio.to_thread(on_state, state, cause)
        )
        return Live(_run(self._inner.live, query, timeout=timeout, on_state=callback))

    submit = _blocking(AsyncGroup.submit)
    query = _blocking(AsyncGroup.query)
    watch = _wrapping(AsyncGroup.watch, Watch)
    follow = _wrapping(AsyncGroup.follow, Follower)
    create_consumer = _blocking(AsyncGroup.create_consumer)
    list_consumers = _blocking(AsyncGroup.list_consumers)
    acknowledge = _blocking(AsyncGroup.acknowledge)
    delete_consumer = _blocking(AsyncGroup.delete_consumer)


class Client:
    """A blocking client for a Quorate cluster. Share one between all threads, whose calls it batches.

    It connects at the first call. It stays open until `close`, the end of a `with` block, or interpreter
    exit. The arguments are those of `AsyncClient`, except that a `token` function runs in a worker
    thread, and may block.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        token: str | Callable[[], str] | None = None,
        tls: bool | None = None,
        ca_file: FilePath | None = None,
        timeout: float = TIMEOUT_S,
        watch_idle_timeout: float | None = None,
        batch: bool = True,
        use_proxy: bool = False,
    ) -> None:
        self._inner = AsyncClient(
            addresses,
            token=(lambda: asyncio.to_thread(token)) if callable(token) else token,
            tls=tls,
            ca_file=ca_file,
            timeout=timeout,
            watch_idle_timeout=watch_idle_timeout,
            batch=batch,
            use_proxy=use_proxy,
        )
        atexit.register(self.close)

    def group(self, name: str) -> Group:
        """Returns a handle for the group `tenant/name`, without checking that it exists."""
        return Group(self._inner.group(name))

    upload_plugin = _blocking(AsyncClient.upload_plugin)
    create_group = _wrapping(AsyncClient.create_group, Group)

    def close(self) -> None:
        """Closes watches, sessions and connections, within about 2 seconds.

        Calls in flight raise `QuorateError`, or `OutcomeUnknown` for a command that was sent.
        """
        atexit.unregister(self.close)
        if self._inner._begin_close():
            _run(self._inner._finish_close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
