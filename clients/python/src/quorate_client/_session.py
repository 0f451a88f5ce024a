"""The sequence numbers of a session."""

import asyncio

from ._proto import commands_pb2 as pb


class Session:
    """A sliding window of commands, which starts at the oldest one in flight."""

    def __init__(self, opened: pb.OpenSessionResponse) -> None:
        self.id = opened.session
        self.answered_below = 1
        self._next = 1
        self._finished: set[int] = set()
        self._window = asyncio.Semaphore(max(opened.commands_max, 1))

    async def acquire(self, deadline: float) -> int:
        """Returns the next sequence number. Raises `TimeoutError` if the window stays full."""
        if self._window.locked():
            async with asyncio.timeout_at(deadline):
                await self._window.acquire()
        else:
            await self._window.acquire()
        self._next += 1
        return self._next - 1

    def release(self, sequence: int) -> None:
        """Records that a command will not be sent again."""
        self._finished.add(sequence)
        while self.answered_below in self._finished:
            self._finished.remove(self.answered_below)
            self.answered_below += 1
            self._window.release()
