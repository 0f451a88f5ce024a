"""Builds and drops indexes in bounded steps, after an upgrade or after adopting a slice."""

from .. import Context
from .._host import host, store
from ..store import KEY_BYTES_MAX, Rejection, _successor
from . import _keys
from ._entries import Layout, fields_of
from ._index_state import IndexSet, State

#: The host fires this timer in an upgrade from a plugin that also requested it, and so kept the state up to date.
UPGRADE_TIMER = 2**31 - 1
#: The host fires this timer in an upgrade from any other plugin, which may have changed rows without their entries.
FIRST_UPGRADE_TIMER = 2**31 - 2
BUILD_TIMER = 2**31 - 3
TIMERS = (UPGRADE_TIMER, FIRST_UPGRADE_TIMER, BUILD_TIMER)

STEP_PAIRS_MAX = 256
STEP_WRITES_MAX = 256
STEP_ROW_BYTES_MAX = 64 << 10

_ROUTES_END = _keys.end_of(_keys.ROUTES)
_NOTHING_BUILT = State(b"", {})


def fired(indexes: IndexSet, context: Context, id: int) -> None:
    """Handles one of `TIMERS`."""
    state = indexes.read()
    if (id == BUILD_TIMER and not state.cursor) or (state is indexes.absent and not indexes.layouts):
        return
    # An absent state does not tell which indexes the previous plugin had.
    if id == FIRST_UPGRADE_TIMER or state is indexes.absent:
        state = indexes.restarted(_NOTHING_BUILT)
    elif not indexes.matches(state):
        state = indexes.restarted(state)
    if not state.cursor:
        return
    if cursor := _Step(indexes, state, context).run(state.cursor):
        State(cursor, state.built).save()
        host().set_timer(BUILD_TIMER, context.time_ms)
    else:
        indexes.complete.save()


def adopted(indexes: IndexSet, source_state: bytes, now_ms: int) -> None:
    """Restarts the build, unless none is running and a slice has exactly the entries that this plugin needs."""
    try:
        source = State.decode(source_state)
    except ValueError:
        raise Rejection("the slice is truncated") from None
    own = indexes.read()
    # A running build may have passed some of the adopted entries, and would then delete only the others.
    if own.cursor or source.cursor or not indexes.matches(source):
        indexes.restarted(own, source).save()
        host().set_timer(BUILD_TIMER, now_ms)
    elif own is indexes.absent and indexes.layouts:
        own.save()


def _scan(cursor: bytes, limit: int) -> list[tuple[bytes, bytes]]:
    # A cursor after a key of the maximum length is too long for the host.
    start = cursor if len(cursor) <= KEY_BYTES_MAX else _successor(cursor[:-1])
    return [(pair.key, pair.value) for pair in store().scan(start, _ROUTES_END, limit, False)]


class _Step:
    def __init__(self, indexes: IndexSet, state: State, context: Context) -> None:
        self._context = context
        self._built_infixes: set[bytes] = set()
        self._unbuilt_by_table: dict[bytes, list[Layout]] = {}
        for layout in indexes.layouts:
            if state.built[layout.signature]:
                self._built_infixes.add(layout.infix)
            else:
                self._unbuilt_by_table.setdefault(layout.table_infix, []).append(layout)
        self._writes = self._row_bytes = 0
        self._has_warned = False

    def run(self, cursor: bytes) -> bytes | None:
        """Returns the next cursor, or None if the build has ended."""
        pairs = _scan(cursor, STEP_PAIRS_MAX)
        for location, value in pairs:
            if self._writes >= STEP_WRITES_MAX or self._row_bytes >= STEP_ROW_BYTES_MAX:
                return cursor
            cursor = self._handle(location, value)
        return cursor if pairs and _scan(cursor, 1) else None

    def _handle(self, location: bytes, value: bytes) -> bytes:
        """Returns the cursor for a step that ends with this pair."""
        at = _keys.skip_texts(location, len(_keys.ROUTES), 1)
        kind = location[at : at + 1]
        if kind == _keys.ENTRIES:
            end = _keys.skip_texts(location, at + 1, 2)
            if location[at:end] in self._built_infixes:
                # Violations sort after the end of the entries, so that cursor would move backwards.
                is_violation = location.startswith(_keys.AFTER_PARTS, end)
                return location[: end + 1 if is_violation else end] + _keys.AFTER_PARTS
            store().delete(location)
            self._writes += 1
        elif kind == _keys.ROWS:
            end = _keys.skip_texts(location, at + 1, 1)
            layouts = self._unbuilt_by_table.get(location[at:end])
            if layouts is None:
                return location[:end] + _keys.AFTER_PARTS
            self._add_row(layouts, location[:at], location[end:], value)
        elif kind == _keys.CALLS:
            return location[: at + 1] + _keys.AFTER_PARTS
        return location + b"\0"

    def _add_row(self, layouts: list[Layout], route: bytes, key: bytes, stored: bytes) -> None:
        self._row_bytes += len(stored)
        fields = fields_of(stored)
        for layout in layouts:
            if location := layout.entry(route, key, fields):
                if refusal := layout.refusal(location, key):
                    location = layout.violation(route, key)
                    if not self._has_warned:
                        self._has_warned = True
                        self._context.warn(f"an existing row violates an index, so lookups will be rejected: {refusal}")
                store().put(location, key)
                self._writes += 1
