"""Sends a request to the range that owns its routing key, and follows the key when it moves."""

import asyncio
import math
from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Literal

import grpc

from ._cluster import RETRY_MIN_S, Call, Cluster
from ._credentials import Metadata
from ._errors import OutcomeUnknown, QuorateError, denied_to_users, local_error
from ._proto import ranges_pb2 as pb
from ._proto.quorate_pb2 import Route as KeyRoute
from ._range_map import RangeMap, range_id
from ._requests import Unary
from ._route import MOVING_BACKOFF_MAX_S, backoff

Deduplication = Literal["session", "idempotency_key"] | None

_PAGE_RANGES = 1000
# After this many refusals, a call fetches the map instead of following a long chain of redirects.
_REFUSALS_PER_FETCH = 3
# The key has moved, its range was deleted, or the group has become sharded.
MISROUTED = {"WRONG_RANGE", "GROUP_NOT_FOUND", "KEY_REQUIRED", "RANGE_REQUIRED"}


class _ListRanges(Unary[pb.ListRangesResponse]):
    async def send(
        self, channel: grpc.aio.Channel, metadata: Metadata, timeout: float
    ) -> pb.ListRangesResponse:
        try:
            return await super().send(channel, metadata, timeout)
        except grpc.aio.AioRpcError as status:
            if status.code() == grpc.StatusCode.UNIMPLEMENTED:
                raise local_error("NOT_FINALIZED", "the node does not support sharded groups") from None
            raise


class Router:
    """A client's range maps. Only a finalized cluster returns one, so no node can ignore a routing key."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._maps: dict[str, RangeMap] = {}
        self._fetching: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    def send[T](
        self,
        group: str,
        route: KeyRoute | None,
        deadline: float,
        send: Callable[[str], Awaitable[T]],
        deduplication: Deduplication = None,
    ) -> Awaitable[T]:
        """Calls `send` with the name of the range that owns the key, until a range accepts the key."""
        if route is None or range_id(group) is not None:
            return send(group)
        return self._search(group, route, deadline, send, deduplication)

    async def require_support(self, group: str, deadline: float) -> None:
        """Fails unless every node supports sharded groups. An older one would create an ordinary group."""
        try:
            await self._page(group, "", deadline)
        except QuorateError as error:
            if error.reason != "GROUP_NOT_FOUND":
                raise

    async def _search[T](
        self,
        group: str,
        route: KeyRoute,
        deadline: float,
        send: Callable[[str], Awaitable[T]],
        deduplication: Deduplication,
    ) -> T:
        refusals, may_be_applied = 0, False
        try:
            if group not in self._maps:
                await self._fetch(group, deadline)
            while True:
                owner = self._maps[group].owner(route)
                try:
                    return await send(owner)
                except QuorateError as refusal:
                    error = refusal
                except OutcomeUnknown as unknown:
                    # The outcome of an idempotency key moves with the routing key. A session stays in its
                    # range, where only `WRONG_RANGE` proves that no attempt was applied.
                    error, may_be_applied = unknown.last_error, deduplication == "idempotency_key"
                    if not may_be_applied and (deduplication, error.reason) != ("session", "WRONG_RANGE"):
                        raise
                refusals += 1
                pause = 0 if refusals < _REFUSALS_PER_FETCH else backoff(refusals, MOVING_BACKOFF_MAX_S)
                time_left = deadline - asyncio.get_running_loop().time()
                # An end user names the group itself, so there is no other name to try.
                misrouted = {"WRONG_RANGE"} if self._cluster.credentials.is_user else MISROUTED
                if error.reason not in misrouted or time_left <= pause + RETRY_MIN_S:
                    raise error
                await asyncio.sleep(pause)
                self._maps[group].redirect(route, owner, error.metadata)
                if self._maps[group].owner(route) == owner or refusals % _REFUSALS_PER_FETCH == 0:
                    await self._fetch(group, deadline)
        except QuorateError as last:
            if may_be_applied:
                raise OutcomeUnknown(last) from last.__cause__
            raise

    async def _fetch(self, group: str, deadline: float) -> None:
        """Replaces the map, unless a concurrent call does. Other calls use the old map in the meantime."""
        stale, lock = self._maps.get(group), self._fetching[group]
        try:
            async with asyncio.timeout_at(None if deadline == math.inf else deadline):
                await lock.acquire()
        except TimeoutError:
            error = self._cluster.credentials.renewals.timeout_error(
                "timed out waiting for the group's range map"
            )
            raise error from error.__cause__
        try:
            if self._maps.get(group) is stale:
                self._maps[group] = RangeMap(group, await self._list(group, deadline))
        finally:
            lock.release()

    async def _list(self, group: str, deadline: float) -> pb.ListRangesResponse:
        """An end user gets the list of an unsharded group, so that the node finds the range."""
        if not self._cluster.credentials.is_user:
            try:
                return await self._pages(group, deadline)
            except QuorateError as error:
                if not denied_to_users(error):
                    raise
                self._cluster.credentials.is_user = True
        return pb.ListRangesResponse()

    async def _pages(self, group: str, deadline: float) -> pb.ListRangesResponse:
        listed = await self._page(group, "", deadline)
        while listed.next_page_token:
            page = await self._page(group, listed.next_page_token, deadline)
            if page.map_version == listed.map_version:
                listed.ranges.extend(page.ranges)
                listed.next_page_token = page.next_page_token
            else:
                listed = await self._page(group, "", deadline)
        return listed

    async def _page(self, group: str, token: str, deadline: float) -> pb.ListRangesResponse:
        message = pb.ListRangesRequest(name=group, page_size=_PAGE_RANGES, page_token=token)
        return await Call(
            self._cluster, _ListRanges("", "Groups/Ranges", message, pb.ListRangesResponse), deadline
        ).run()
