"""A store machine keeps its state in an ordered key-value store that the host manages.

    from quorate.store import Rejection, StoreMachine

    class Guests(StoreMachine):
        def apply(self, context, store, command):
            store.put("newest", command)
            return f"welcome, {command.decode()}"

        def query(self, host, store, request):
            return store.get("newest")

Do not keep state in variables between commands, because each log entry runs on a fresh instance.
"""

from collections.abc import Iterator

from . import (
    Callback,
    Caller,
    Context,
    Group,
    Host,
    Rejection,
    _check_result,
    _Data,
    _unsigned,
    as_bytes,
    from_ordered,
    ordered,
)
from ._host import store as _store

__all__ = [
    "Callback",
    "Caller",
    "Context",
    "Group",
    "Host",
    "Rejection",
    "Store",
    "StoreMachine",
    "StoreView",
    "as_bytes",
    "from_ordered",
    "ordered",
]

#: The default number of pairs that a scan fetches per host call.
PAGE_PAIRS = 100
#: The default of a group's `key_bytes_max`, which also limits the bounds of a scan.
KEY_BYTES_MAX = 4 << 10


def _key(key: _Data | None) -> bytes:
    """Encodes a key. Raises for None, which `as_bytes` would turn into the empty key."""
    if key is None:
        raise TypeError("a key cannot be None")
    return as_bytes(key)


def _end_of(prefix: bytes) -> bytes | None:
    """Returns the first key after all keys with this prefix, or None if there is none."""
    head = prefix.rstrip(b"\xff")
    return head[:-1] + bytes([head[-1] + 1]) if head else None


def _successor(key: bytes) -> bytes | None:
    """Returns where a scan continues after `key`, or None if no key can follow."""
    # A longer bound may exceed the group's limit, unless a longer key exists.
    if len(key) < KEY_BYTES_MAX or any(pair.key != key for pair in _store().scan(key, _end_of(key), 1, True)):
        return key + b"\0"
    return _end_of(key)


class StoreView:
    """Read-only access to the store."""

    __slots__ = ()

    def get(self, key: _Data) -> bytes | None:
        """Returns the value of a key, or None if the key does not exist."""
        return _store().get(_key(key))  # type: ignore[no-any-return]

    def __contains__(self, key: _Data) -> bool:
        return self.get(key) is not None

    def range(
        self, start: _Data = b"", end: _Data | None = None, *, reverse: bool = False, page: int = PAGE_PAIRS
    ) -> Iterator[tuple[bytes, bytes]]:
        """Yields (key, value) in key order, from `start` (inclusive) to `end` (exclusive, or unbounded if None). Pass
        `reverse=True` for descending order."""
        start = as_bytes(start)
        end = None if end is None else as_bytes(end)
        page, reverse = _unsigned("page", page, 32), bool(reverse)
        while start is not None:
            pairs = _store().scan(start, end, page, reverse)
            # The byte limit can cut a page short, so only an empty page ends the scan.
            if not pairs:
                return
            for pair in pairs:
                yield pair.key, pair.value
            if reverse:
                end = pairs[-1].key
            else:
                start = _successor(pairs[-1].key)  # type: ignore[assignment]

    def prefix(self, prefix: _Data, *, reverse: bool = False, page: int = PAGE_PAIRS) -> Iterator[tuple[bytes, bytes]]:
        """Yields the pairs whose keys start with `prefix`, in key order."""
        start = as_bytes(prefix)
        return self.range(start, _end_of(start), reverse=reverse, page=page)


class Store(StoreView):
    """Read-write access to the store. A command reads its own writes, which are discarded if it is rejected or
    traps."""

    __slots__ = ()

    def put(self, key: _Data, value: _Data | None) -> None:
        _store().put(_key(key), as_bytes(value))

    def delete(self, key: _Data) -> None:
        _store().delete(_key(key))

    def delete_range(self, start: _Data, end: _Data | None = None) -> None:
        """Deletes the keys from `start` (inclusive) to `end` (exclusive, or unbounded if None)."""
        _store().delete_range(as_bytes(start), None if end is None else as_bytes(end))


class StoreMachine:
    """The base class to extend. By default, it rejects commands, queries and migrations, and ignores callbacks."""

    def apply(self, context: Context, store: Store, command: bytes) -> _Data | None:
        raise Rejection("this machine takes no commands")

    def query(self, host: Host, store: StoreView, request: bytes) -> _Data | None:
        raise Rejection("this machine answers no queries")

    def fired(self, context: Context, store: Store, id: int) -> None:
        """Called when a timer is due. Requires exports = ["timers"] in quorate.toml."""

    #: The version of the state that it keeps, from 1. Needs exports = ["upgrade"].
    state_version = 0

    def migrate(self, store: Store, from_version: int) -> None:
        """Converts the store from state version `from_version` during an upgrade. After a `Rejection` or any other
        exception, the group keeps its previous plugin version. Requires exports = ["upgrade"]."""
        raise Rejection(f"this machine knows no state of version {from_version}")

    # The rest needs exports = ["lifecycle"]. These callbacks run on a separate instance and cannot change replicated
    # state directly.

    def leader_start(self, callback: Callback, store: StoreView, term: int) -> None:
        """Called when this replica becomes the leader."""

    def leader_stop(self, callback: Callback, store: StoreView, term: int) -> None:
        """Called when this replica stops being the leader."""

    def start_following(self, callback: Callback, store: StoreView, leader: int, term: int) -> None:
        """Called when this replica starts following the replica `leader`."""

    def stop_following(self, callback: Callback, store: StoreView, leader: int, term: int) -> None:
        """Called when this replica stops following the replica `leader`."""

    def configuration_committed(
        self, callback: Callback, store: StoreView, index: int, voters: list[int], learners: list[int]
    ) -> None:
        """Called when a membership change is committed."""

    def error(self, callback: Callback, store: StoreView, message: str) -> None:
        """Called when the replica stops applying entries because of an error."""

    def shutdown(self, callback: Callback, store: StoreView) -> None:
        """Called when the replica shuts down gracefully."""

    def _migrate(self, from_version: int) -> None:
        _check_result(self.migrate(Store(), from_version))  # type: ignore[func-returns-value]

    def _applying(self) -> tuple[Store]:
        return (Store(),)

    def _reading(self) -> tuple[StoreView]:
        return (StoreView(),)
