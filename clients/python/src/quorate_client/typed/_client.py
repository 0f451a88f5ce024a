"""The base classes of generated clients."""

import json
from collections.abc import Collection, Iterable, Mapping
from typing import Any, ClassVar, TypedDict, Unpack

from .._blocking import Group
from .._errors import QuorateError, invalid
from .._group import AsyncGroup
from .._live import StateCallback
from .._types import Consistency
from ._canonical import canonical
from ._messages import Decoder, Event, Method, Rejection, Snapshot
from ._streams import AsyncLive, AsyncStream, AsyncWatch, Live, Stream, Watch

# The routing key that a node replaces with the name of the end user who sends it.
_CALLER_KEY = b"\xffcaller"


class CommandOptions(TypedDict, total=False):
    """The options of `Group.submit`."""

    timeout: float | None
    idempotency_key: str | None
    session: bool
    traceparent: str | None


class QueryOptions(TypedDict, total=False):
    """The options of `Group.query`."""

    consistency: Consistency
    max_staleness: float | None
    timeout: float | None
    traceparent: str | None


class FollowOptions(TypedDict, total=False):
    """The options of `Group.follow`."""

    topics: str | Iterable[str]
    timeout: float | None


class LiveOptions(TypedDict, total=False):
    """The options of `Group.live`."""

    timeout: float | None
    on_state: StateCallback | None


class WatchOptions(TypedDict, total=False):
    """The options of `Group.watch`."""

    key: bytes | str | None
    after: str | None
    after_index: int | None
    from_oldest: bool
    consumer: str | None
    progress: bool
    timeout: float | None


class _Base[G: (Group, AsyncGroup)]:
    _group_type: ClassVar[type]
    _events: ClassVar[Iterable[type[Event[Any]]]] = ()
    _rejections: ClassVar[Iterable[type[Rejection[Any]]]] = ()
    # The argument that holds each method's routing key. If there is any, other methods use the empty key.
    _routing_keys: ClassVar[Mapping[str, str]] = {}
    # The methods whose routing key is the caller's name. They count as having a routing key.
    _routed_by_caller: ClassVar[Collection[str]] = ()
    # Clients that release 0.3.0 generated leave this unset, and keep that release's encoding.
    _canonical: ClassVar[bool] = False
    # They also leave this unset, so their followers receive the events of all routing keys.
    _follows_by_key: ClassVar[bool] = False

    def __init__(self, group: G) -> None:
        self.group: G = group
        self._decoder = Decoder(self._events, self._rejections)
        if not isinstance(group, self._group_type):
            expected, found = self._group_type.__name__, type(group).__name__
            raise invalid(f"{type(self).__name__} takes a group of type {expected}, not {found}")

    def _command[T](self, method: Method[T], args: object, options: CommandOptions) -> tuple[bytes, bytes]:
        """Returns a request, and the other encoding with which its idempotency key may have been used."""
        request = method.encode(args)
        if options.get("idempotency_key") is None:
            return request, request
        if self._canonical:
            return canonical(request), method._encode(args, nulls=False)
        return request, canonical(request)

    def _routed[T](self, method: Method[T], request: bytes) -> G:
        if method.name in self._routed_by_caller:
            return self.group.for_key(_CALLER_KEY)
        if not self._routing_keys and not self._routed_by_caller:
            return self.group
        return self.group.for_key(self._declared_key(method, request) or "")

    def _filter[T](self, method: Method[T], request: bytes) -> str | None:
        return self._declared_key(method, request) if self._follows_by_key else None

    def _declared_key[T](self, method: Method[T], request: bytes) -> str | None:
        argument = self._routing_keys.get(method.name)
        key = None if argument is None else json.loads(request)["args"].get(argument)
        return key if isinstance(key, str) else None


class Client[E](_Base[Group]):
    """A blocking client over the untyped handle `group`. Its methods raise what the handle's methods raise.

    A rejection is a `Rejection`, and a result of the wrong type is a `DecodeError`.
    """

    _group_type = Group

    def watch(self, topics: str | Iterable[str] = (), **options: Unpack[WatchOptions]) -> Watch[E]:
        """Starts a watch like `Group.watch`, and decodes its events."""
        return Watch(AsyncWatch[E](self.group.watch(topics, **options)._inner, self._decoder))

    def _submit[T](self, method: Method[T], args: object, options: CommandOptions) -> T:
        request, other = self._command(method, args, options)
        group = self._routed(method, request)
        with self._decoder.rejections():
            try:
                return method.decode(group.submit(request, **options).payload)
            except QuorateError as error:
                if error.reason != "IDEMPOTENCY_KEY_REUSED" or other == request:
                    raise
            return method.decode(group.submit(other, **options).payload)

    def _query[T](self, method: Method[T], args: object, options: QueryOptions) -> T:
        request = method.encode(args)
        with self._decoder.rejections():
            return method.decode(self._routed(method, request).query(request, **options).payload)

    def _follow[T](self, method: Method[T], args: object, options: FollowOptions) -> Stream[Snapshot[T] | E]:
        request = method.encode(args)
        key = self._filter(method, request)
        with self._decoder.rejections():
            follower = self._routed(method, request).follow(request, key=key, **options)
        return Stream(AsyncStream(follower._inner, self._decoder, method))

    def _live[T](self, method: Method[T], args: object, options: LiveOptions) -> Live[T]:
        request = method.encode(args)
        answers = self._routed(method, request).live(request, **options)
        return Live(AsyncLive[T](answers._inner, self._decoder, method))


class AsyncClient[E](_Base[AsyncGroup]):
    """The asyncio form of `Client`."""

    _group_type = AsyncGroup

    async def watch(self, topics: str | Iterable[str] = (), **options: Unpack[WatchOptions]) -> AsyncWatch[E]:
        """Starts a watch like `AsyncGroup.watch`, and decodes its events."""
        return AsyncWatch(await self.group.watch(topics, **options), self._decoder)

    async def _submit[T](self, method: Method[T], args: object, options: CommandOptions) -> T:
        request, other = self._command(method, args, options)
        group = self._routed(method, request)
        with self._decoder.rejections():
            try:
                return method.decode((await group.submit(request, **options)).payload)
            except QuorateError as error:
                if error.reason != "IDEMPOTENCY_KEY_REUSED" or other == request:
                    raise
            return method.decode((await group.submit(other, **options)).payload)

    async def _query[T](self, method: Method[T], args: object, options: QueryOptions) -> T:
        request = method.encode(args)
        with self._decoder.rejections():
            return method.decode((await self._routed(method, request).query(request, **options)).payload)

    async def _follow[T](
        self, method: Method[T], args: object, options: FollowOptions
    ) -> AsyncStream[Snapshot[T] | E]:
        request = method.encode(args)
        key = self._filter(method, request)
        with self._decoder.rejections():
            follower = await self._routed(method, request).follow(request, key=key, **options)
        return AsyncStream(follower, self._decoder, method)

    async def _live[T](self, method: Method[T], args: object, options: LiveOptions) -> AsyncLive[T]:
        request = method.encode(args)
        return AsyncLive(await self._routed(method, request).live(request, **options), self._decoder, method)
