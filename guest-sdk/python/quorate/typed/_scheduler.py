"""Runs any number of scheduled calls on 33 host timers, as the typed plugin format specifies.

The dispatcher records a call's next retry before a slot's timer runs the call. A failed call is rolled back to that
record, so it is retried without affecting other calls.
"""

import struct
from itertools import islice

from .. import from_ordered, ordered
from .._host import host
from ._keys import CALLS, POSITION, ROUTED, ROUTES, STORE, encode_route, read_route, read_text, text

SLOTS = 32
DISPATCHER_TIMER = SLOTS
#: The last slot's timer. While that slot is empty, it runs the sweep that retries failing calls after an upgrade.
SWEEP_TIMER = SLOTS - 1
#: The first attempt of a call may still be waiting for its timer.
FAILING_ATTEMPTS_MIN = 2
REQUEST_BYTES_MAX = 64 << 10
OVERDUE_MS_MAX = 60_000
BACKOFF_MS_MAX = 3_600_000

_INDEX, _SLOT, _DISPATCHER, _SWEEP_CURSOR = b"\xfe\x02", b"\xfe\x03", b"\xfe\x04", b"\xfe\x06"
_SWEEP_SLOT = _SLOT + bytes([SWEEP_TIMER])
#: A call's due time and attempts, which precede its request.
HEADER = struct.Struct(">QI")


def schedule(route: str, id: str, due_ms: int, now_ms: int, request: bytes) -> None:
    if len(request) > REQUEST_BYTES_MAX:
        raise ValueError(f"a scheduled call is limited to {REQUEST_BYTES_MAX} bytes; keep large values in a table")
    due_ms = max(due_ms, now_ms)
    cancel(route, id)
    _put(route, id, due_ms, 0, request)
    _dispatch_by(due_ms, now_ms)


def schedule_answer(route: str, index: int, ordinal: int, now_ms: int, answer: bytes) -> None:
    id = f"$answer.{index}.{ordinal}"
    # A call that moved here from another range can have the same log position.
    while STORE.get(_call_key(route, id)) is not None:
        id += "+"
    _put(route, id, now_ms, 0, answer)
    _dispatch_by(now_ms, now_ms)


def released(key: bytes, value: bytes) -> None:
    """Updates the index after a row or call has left the range."""
    if entry := _index_key_of(key, value):
        STORE.delete(entry)


def adopted(key: bytes, value: bytes, now_ms: int) -> None:
    """Updates the index and the dispatcher after a row or call has entered the range."""
    if entry := _index_key_of(key, value):
        STORE.put(entry, b"")
        _dispatch_by(max(from_ordered(value), now_ms), now_ms)


def _index_key_of(key: bytes, value: bytes) -> bytes | None:
    position, rest = ROUTED.split(key)
    return _INDEX + value[:8] + POSITION.key(position) + rest[1:] if rest.startswith(CALLS) else None


def _dispatch_by(due_ms: int, now_ms: int) -> None:
    set_for = STORE.get(_DISPATCHER)
    if set_for is None or from_ordered(set_for) > due_ms:
        _set_dispatcher(due_ms)
    elif from_ordered(set_for) + OVERDUE_MS_MAX < now_ms:
        _set_dispatcher(now_ms)


def cancel(route: str, id: str) -> None:
    key = _call_key(route, id)
    if call := STORE.get(key):
        STORE.delete(key)
        STORE.delete(_index_key(route, id, from_ordered(call)))


def _failing(route: str, id: str) -> bytes | None:
    call = STORE.get(_call_key(route, id))
    return call if call and HEADER.unpack_from(call)[1] >= FAILING_ATTEMPTS_MIN else None


def cancel_failing(route: str, id: str) -> bool:
    """Returns whether the call was failing."""
    if not _failing(route, id):
        return False
    cancel(route, id)
    return True


def retry_failing(route: str, id: str, now_ms: int) -> bool:
    """Repeats the last attempt now, so that the call gets no closer to giving up. Returns whether it was failing."""
    if not (call := _failing(route, id)):
        return False
    due_ms, attempts = HEADER.unpack_from(call)
    if due_ms > now_ms:
        STORE.delete(_index_key(route, id, due_ms))
        _put(route, id, now_ms, attempts - 1, call[HEADER.size :])
    _dispatch_by(now_ms, now_ms)
    return True


def upgraded(now_ms: int) -> None:
    """Starts to retry all failing calls."""
    _sweep_below(_INDEX + ordered(now_ms + BACKOFF_MS_MAX + 1), now_ms)


def is_sweep(timer: int) -> bool:
    return timer == SWEEP_TIMER and STORE.get(_SWEEP_SLOT) is None


def sweep(now_ms: int) -> None:
    if (cursor := STORE.get(_SWEEP_CURSOR)) is None:
        return
    STORE.delete(_SWEEP_CURSOR)
    for entry in _waiting(cursor, now_ms, SLOTS):
        route, end = read_route(entry, len(_INDEX) + 8)
        retry_failing(route, read_text(entry, end)[0], now_ms)
        cursor = entry
    _sweep_below(cursor, now_ms)


def _sweep_below(cursor: bytes, now_ms: int) -> None:
    if _waiting(cursor, now_ms, 1):
        STORE.put(_SWEEP_CURSOR, cursor)
        # Only the dispatcher knows that a slot's call has had its attempt.
        if STORE.get(_SWEEP_SLOT) is not None:
            _dispatch_by(now_ms, now_ms)
        else:
            host().set_timer(SWEEP_TIMER, now_ms)


def _resume_sweep(used_slots: int, now_ms: int) -> None:
    if STORE.get(_SWEEP_CURSOR) is None:
        return
    if used_slots == SLOTS:
        _set_dispatcher(now_ms)
    else:
        STORE.delete(_SWEEP_SLOT)
        host().set_timer(SWEEP_TIMER, now_ms)


def _waiting(cursor: bytes, now_ms: int, limit: int) -> list[bytes]:
    """Descends, because a call that fails again moves up, and must not be found twice."""
    entries = STORE.range(min(_INDEX + ordered(now_ms + 1), cursor), cursor, reverse=True, page=limit)
    return [entry for entry, _ in islice(entries, limit)]


def dispatch(now_ms: int) -> None:
    due = list(islice(STORE.range(_INDEX, _INDEX + ordered(now_ms + 1), page=SLOTS), SLOTS))
    for slot, (entry, _) in enumerate(due):
        route, end = read_route(entry, len(_INDEX) + 8)
        id, _end = read_text(entry, end)
        STORE.delete(entry)
        if call := STORE.get(key := _call_key(route, id)):
            attempts = HEADER.unpack_from(call)[1]
            _put(route, id, now_ms + min(1000 << attempts, BACKOFF_MS_MAX), attempts + 1, call[HEADER.size :])
            STORE.put(_SLOT + bytes([slot]), key)
            host().set_timer(slot, now_ms)
    if first := next(STORE.prefix(_INDEX, page=1), None):
        _set_dispatcher(max(from_ordered(first[0][len(_INDEX) :]), now_ms))
    else:
        STORE.delete(_DISPATCHER)
    _resume_sweep(len(due), now_ms)


def take(slot: int) -> tuple[str, str, int, bytes] | None:
    """Removes a slot's call. Returns its route, ID, attempt and request, unless it was canceled or replaced."""
    key = STORE.get(_SLOT + bytes([slot]))
    if key is None:
        return None
    STORE.delete(_SLOT + bytes([slot]))
    call = STORE.get(key)
    if call is None or not (attempt := HEADER.unpack_from(call)[1]):
        return None
    route, end = read_route(key, len(ROUTES))
    id, _ = read_text(key, end + 1)
    cancel(route, id)
    return route, id, attempt, call[HEADER.size :]


def _call_key(route: str, id: str) -> bytes:
    return ROUTES + encode_route(route) + CALLS + text(id)


def _index_key(route: str, id: str, due_ms: int) -> bytes:
    return _INDEX + ordered(due_ms) + encode_route(route) + text(id)


def _put(route: str, id: str, due_ms: int, attempts: int, request: bytes) -> None:
    STORE.put(_call_key(route, id), HEADER.pack(due_ms, attempts) + request)
    STORE.put(_index_key(route, id, due_ms), b"")


def _set_dispatcher(at_ms: int) -> None:
    STORE.put(_DISPATCHER, ordered(at_ms))
    host().set_timer(DISPATCHER_TIMER, at_ms)
