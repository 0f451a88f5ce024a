"""Coarse timers. Calls that start together share one event loop timer, which is costly to create."""

import asyncio
import math
from collections.abc import Callable

_RESOLUTION_S = 0.005


class Alarms:
    def __init__(self) -> None:
        self._slots: dict[int, tuple[asyncio.TimerHandle, set[Callable[[], None]]]] = {}

    def add(self, when: float, callback: Callable[[], None]) -> int:
        """Schedules a callback on the event loop's clock, and returns the slot to `remove` it from."""
        slot = math.ceil(when / _RESOLUTION_S)
        if slot not in self._slots:
            timer = asyncio.get_running_loop().call_at(slot * _RESOLUTION_S, self._ring, slot)
            self._slots[slot] = timer, set()
        self._slots[slot][1].add(callback)
        return slot

    def remove(self, slot: int, callback: Callable[[], None]) -> None:
        if slot in self._slots:
            timer, callbacks = self._slots[slot]
            callbacks.discard(callback)
            if not callbacks:
                timer.cancel()
                del self._slots[slot]

    def ring_all(self) -> None:
        for slot in list(self._slots):
            self._ring(slot)

    def _ring(self, slot: int) -> None:
        timer, callbacks = self._slots.pop(slot)
        timer.cancel()
        for callback in callbacks:
            callback()
