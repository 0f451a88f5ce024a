"""An ordered key-value store, as a store machine. See ../../README.md for its commands and queries."""

from itertools import islice

from quorate.store import Callback, Context, Host, Rejection, Store, StoreMachine, StoreView, from_ordered, ordered

KEY_BYTES_MAX = 1024
LARGEST = 2**64 - 1
#: The ID of the only timer.
EXPIRY = 0
#: One firing must stay within the limits of a command. The next firing continues.
KEYS_PER_FIRING_MAX = 100
#: Store layout: `k` + key holds a value, and `e` + time + key is an entry in the expiry index.
ENTRY = b"k"
EXPIRING = b"e"
#: State version 0 stored values under `v` + key.
ENTRY_0 = b"v"


def end_of(word: bytes) -> bytes:
    """Returns the end key of a range. `-` means unbounded."""
    return b"l" if word == b"-" else ENTRY + word


def number(word: bytes) -> int | None:
    """Parses an unsigned 64-bit decimal integer. Returns None if it is invalid."""
    return int(word) if word.isdigit() and int(word) <= LARGEST else None


def set_timer(context: Context, store: StoreView) -> None:
    """Sets the timer for the earliest expiry."""
    for key, _ in store.prefix(EXPIRING, page=1):
        context.set_timer(EXPIRY, from_ordered(key[1:]))
        break


def put(context: Context, store: Store, key: bytes, value: bytes) -> str:
    store.put(ENTRY + key, value)
    context.emit("put", key)
    return "ok"


def expire(context: Context, store: Store, key: bytes, word: bytes) -> str:
    time_ms = number(word)
    if time_ms is None:
        raise Rejection(b"not a time: " + word)
    if ENTRY + key not in store:
        raise Rejection(key + b" has no value")
    # Setting a timer that is already due would postpone it, so only ever move it to an earlier time.
    first = next(store.prefix(EXPIRING, page=1), None)
    if first is None or max(time_ms, context.time_ms) < from_ordered(first[0][1:]):
        context.set_timer(EXPIRY, time_ms)
    store.put(EXPIRING + ordered(time_ms) + key, b"")
    return "ok"


def scan(store: StoreView, start: bytes, end: bytes, limit: bytes, reverse: bool) -> bytes:
    max_count = number(limit)
    if max_count is None:
        raise Rejection(b"not a number: " + limit)
    lines: list[bytes] = []
    for key, value in store.range(ENTRY + start, end_of(end), reverse=reverse):
        if len(lines) >= max_count:
            break
        lines.append(key[1:] + b" " + value)
    return b"\n".join(lines)


def listed(numbers: list[int]) -> str:
    return "".join(f" {number}" for number in numbers)


class Dictionary(StoreMachine):
    def apply(self, context: Context, store: Store, command: bytes) -> bytes | str | None:
        match command.split(b" "):
            case [b"trap"]:
                raise RuntimeError("the `trap` command always traps")
            case [b"delete-range", start, end]:
                store.delete_range(ENTRY + start, end_of(end))
                return "ok"
        verb, _, rest = command.partition(b" ")
        key, _, value = rest.partition(b" ")
        if not 1 <= len(key) <= KEY_BYTES_MAX:
            raise Rejection(f"a key has 1 to {KEY_BYTES_MAX} bytes")
        match verb:
            case b"put":
                return put(context, store, key, value)
            case b"create":
                if ENTRY + key in store:
                    raise Rejection(key + b" has a value")
                return put(context, store, key, value)
            case b"swap":
                before = store.get(ENTRY + key)
                put(context, store, key, value)
                return before
            case b"delete":
                store.delete(ENTRY + key)
                context.emit("delete", key)
                return "ok"
            case b"expire":
                return expire(context, store, key, value)
        raise Rejection(b"unknown command " + verb)

    def query(self, host: Host, store: StoreView, request: bytes) -> bytes | int:
        match request.split(b" "):
            case [b"get", key]:
                value = store.get(ENTRY + key)
                if value is None:
                    raise Rejection(key + b" has no value")
                return value
            case [b"scan", start, end, limit]:
                return scan(store, start, end, limit, reverse=False)
            case [b"reverse-scan", start, end, limit]:
                return scan(store, start, end, limit, reverse=True)
            case [b"count"]:
                return sum(1 for _ in store.prefix(ENTRY))
            case words:
                raise Rejection(b"unknown query " + words[0])

    def fired(self, context: Context, store: Store, id: int) -> None:
        due = store.range(EXPIRING, EXPIRING + ordered(context.time_ms + 1))
        for stored, _ in islice(due, KEYS_PER_FIRING_MAX):
            key = stored[9:]
            store.delete(stored)
            store.delete(ENTRY + key)
            context.emit("expired", key)
        set_timer(context, store)

    state_version = 1

    def migrate(self, store: Store, from_version: int) -> None:
        if from_version != 0:
            raise Rejection(f"unknown state version {from_version}")
        for key, value in store.prefix(ENTRY_0):
            store.delete(key)
            store.put(ENTRY + key[1:], value)

    def leader_start(self, callback: Callback, store: StoreView, term: int) -> None:
        callback.info(f"became leader in term {term}")

    def leader_stop(self, callback: Callback, store: StoreView, term: int) -> None:
        callback.info(f"stopped leading in term {term}")

    def start_following(self, callback: Callback, store: StoreView, leader: int, term: int) -> None:
        callback.info(f"started following {leader} in term {term}")

    def stop_following(self, callback: Callback, store: StoreView, leader: int, term: int) -> None:
        callback.info(f"stopped following {leader} in term {term}")

    def configuration_committed(
        self, callback: Callback, store: StoreView, index: int, voters: list[int], learners: list[int]
    ) -> None:
        callback.info(f"members at {index}: voters{listed(voters)}, learners{listed(learners)}")

    def error(self, callback: Callback, store: StoreView, message: str) -> None:
        callback.warn(f"stopped: {message}")

    def shutdown(self, callback: Callback, store: StoreView) -> None:
        callback.info("shutting down")
