"""Numbered notes for each routing key, in ranges that can split and merge."""

from quorate.ranges import KeySpace, adopt_pairs, owns, position_of, release_pairs, routing_key
from quorate.store import Context, Host, Rejection, Store, StoreMachine, StoreView, from_ordered, ordered

COUNTS = KeySpace(b"c")
NOTES = KeySpace(b"n", nested=True)


class Notes(StoreMachine):
    def apply(self, context: Context, store: Store, command: bytes) -> int:
        key = routing_key()
        if key is None:
            raise Rejection("a note needs a routing key")
        position = position_of(key)
        count = from_ordered(store.get(COUNTS.key(position)) or b"") + 1
        store.put(COUNTS.key(position), ordered(count))
        store.put(NOTES.key(position) + ordered(count), command)
        return count

    def query(self, host: Host, store: StoreView, request: bytes) -> bytes:
        position = position_of(request)
        if not owns(position):
            raise Rejection("the key belongs to another range")
        return b"".join(note + b"\n" for _, note in store.prefix(NOTES.key(position)))

    def release(self, context: Context, store: Store, floor: bytes, size: int) -> tuple[bytes, bytes]:
        return release_pairs(store, [COUNTS, NOTES], floor, size)

    def adopt(self, context: Context, store: Store, data: bytes) -> None:
        adopt_pairs(store, data)
