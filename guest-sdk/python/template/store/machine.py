"""A starter store machine that counts words."""

from quorate.store import Context, Host, Rejection, Store, StoreMachine, StoreView, from_ordered, ordered


def word(text: bytes) -> str:
    try:
        words = text.decode().split()
    except UnicodeDecodeError:
        words = []
    if len(words) != 1:
        raise Rejection("expected one word")
    return words[0]


def count(store: StoreView, word: str) -> int:
    """Returns the stored count of a word."""
    stored = store.get(word)
    return from_ordered(stored) if stored else 0


class Words(StoreMachine):
    def apply(self, context: Context, store: Store, command: bytes) -> int:
        """Counts a word and replies with its new count. Every replica applies every command, in the same order."""
        key = word(command)
        times = count(store, key) + 1
        store.put(key, ordered(times))
        context.emit("counted", key)
        return times

    def query(self, host: Host, store: StoreView, request: bytes) -> int:
        """Replies with the count of a word. Queries are read-only."""
        return count(store, word(request))
