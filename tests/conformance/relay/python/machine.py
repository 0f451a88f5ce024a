"""Sends messages and records their answers. ../../relay.toml describes the protocol."""

from quorate.messages import Answer, send
from quorate.store import Context, Host, Rejection, Store, StoreMachine, StoreView


def fail_if_asked(word: bytes) -> None:
    if word == b"trap":
        raise RuntimeError("as asked")
    if word == b"reject":
        raise Rejection("as asked")


class Relay(StoreMachine):
    def apply(self, context: Context, store: Store, command: bytes) -> None:
        words = command.split()
        if len(words) < 3:
            raise Rejection("too few words")
        origin, to, relayed, *optional = words
        send(origin=origin, to=to.decode(), command=relayed, **dict(zip(("key", "tag"), optional, strict=False)))
        fail_if_asked(relayed)

    def query(self, host: Host, store: StoreView, request: bytes) -> bytes | None:
        return store.get(request)

    def answered(self, context: Context, store: Store, answer: Answer) -> None:
        outcome = answer.outcome
        summary = f" {outcome.value} applied={outcome.is_applied:d} not-applied={outcome.is_not_applied:d}:"
        store.put(answer.tag, answer.origin + summary.encode() + answer.payload)
        context.emit("answered", f"{context.index} {context.ordinal} {context.time_ms}")
        fail_if_asked(answer.payload)
