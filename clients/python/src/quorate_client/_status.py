"""Works around a race in `grpc.aio`: a write to a call that has just ended overwrites the call's status.

The node's reason, such as `TOKEN_INVALID`, would be lost, which would make a refusal look ambiguous.
"""

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from typing import Any

import grpc

_WRITE_FAILURE = "Internal error from Core"
_STATUS_WAIT_S = 1.0


@asynccontextmanager
async def preserve_status(call: grpc.aio.Call) -> AsyncIterator[None]:
    """Replaces a write failure that the block raises with the status that ended the call."""
    original: asyncio.Future[grpc.aio.AioRpcError] = asyncio.get_running_loop().create_future()

    def record(_: object) -> None:
        # A task would run too late, so the status is read synchronously.
        code, trailers, details = map(_now, (call.code(), call.trailing_metadata(), call.details()))
        if details != _WRITE_FAILURE and not original.done():
            original.set_result(grpc.aio.AioRpcError(code, grpc.aio.Metadata(), trailers, details, None))

    call.add_done_callback(record)
    try:
        yield
    except grpc.aio.AioRpcError as error:
        if error.details() == _WRITE_FAILURE:
            await asyncio.wait([original], timeout=_STATUS_WAIT_S)
            if original.done():
                raise original.result() from None
        raise


def _now(getter: Coroutine[Any, Any, Any]) -> Any:
    """Returns the result of a coroutine that does not need to wait."""
    try:
        getter.send(None)
    except StopIteration as result:
        return result.value
    raise RuntimeError("the call has not ended")
