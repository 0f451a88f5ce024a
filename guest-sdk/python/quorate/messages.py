"""Messages to other keys, groups and endpoints. They require a cluster finalized at 0.4.0.

`send` requires imports = ["outbox"] in quorate.toml. To receive the outcomes of messages that have a tag, also set
exports = ["answers"], and define this method. That of a memory machine has no `store`.

    def answered(self, context, store, answer):
        if answer.outcome.is_not_applied:
            refund(store, answer.origin, answer.tag)

It can write, emit events and change timers, but cannot send. Answers can arrive in any order. After a `Rejection` or
any other exception, the call is repeated with a backoff until it succeeds.
"""

from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING

from . import as_bytes
from ._host import outbox

if TYPE_CHECKING:
    from . import _Data

__all__ = ["Answer", "Outcome", "send"]


def send(*, origin: "_Data", to: str, key: "_Data | None" = None, command: "_Data", tag: "_Data | None" = None) -> None:
    """Sends a message if and only if the current call succeeds. It runs at most once, and messages from one origin to
    one key run in order.

    - `origin`: the sending routing key, which this range must own. An unsharded group can use any key, including "".
    - `to`: `NAME` for a group of the same tenant, or `TENANT/NAME`, which needs that tenant's grant. The message waits
      until such a group exists. `endpoint:NAME` sends an HTTP request instead: at least once, and in any order.
    - `key`: the receiving routing key, which only a sharded receiver needs.
    - `command`: what the receiver's `apply` gets.
    - `tag`: passed to `answered` with the outcome. If it is omitted or empty, no outcome is reported.

    The command has at most 64 KiB, and the keys and the tag 4,096 bytes each. Traps outside `apply` and `fired`, if the
    message is invalid, and beyond 256 messages or 1 MiB in one call.
    """
    if origin is None or command is None:
        raise TypeError("a message's `origin` and `command` cannot be None")
    if not isinstance(to, str):
        raise TypeError(f"a message's `to` must be a str, not {type(to).__name__}")
    to.encode()  # Raises for an unpaired surrogate, on which the bindings would abort.
    outbox().send(as_bytes(origin), to, as_bytes(key), as_bytes(command), as_bytes(tag))


class Outcome(Enum):
    """The result of a message at its receiver. The members are in the order of the WIT enum."""

    #: It may or may not have been applied.
    UNKNOWN = "unknown"
    #: It was applied. The payload is the reply.
    REPLY = "reply"
    #: It was applied, but the reply exceeds 32 KiB and is omitted.
    LONG_REPLY = "long-reply"
    #: It was not applied. The payload is the first 32 KiB of the rejection.
    REJECTION = "rejection"
    #: It was not applied, because the receiver trapped.
    TRAPPED = "trapped"
    #: It was not applied, because it sends messages itself and the receiver's outbox is full.
    REFUSED = "refused"

    @property
    def is_applied(self) -> bool:
        """Whether the message was certainly applied. False for `UNKNOWN`."""
        return self in (Outcome.REPLY, Outcome.LONG_REPLY)

    @property
    def is_not_applied(self) -> bool:
        """Whether the message certainly had no effect. False for `UNKNOWN`."""
        return self is not Outcome.UNKNOWN and not self.is_applied


@dataclass(frozen=True)
class Answer:
    """The outcome of a message, with that message's origin and tag."""

    origin: bytes
    tag: bytes
    outcome: Outcome
    #: The reply or the rejection. Empty for other outcomes.
    payload: bytes = b""
