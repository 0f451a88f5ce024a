"""Converts a plugin's outcome to a value or an exception."""

from ._errors import Rejected, Trapped, local_error
from ._proto import quorate_pb2 as pb
from ._types import Position

_TRAP_KINDS = {number: name.removeprefix("TRAP_KIND_").lower() for name, number in pb.TrapKind.items()}


def position(message: pb.Position) -> Position:
    return Position(message.index, message.ordinal, message.time_ms)


def unwrap(outcome: pb.Outcome, at: Position | None = None, repeated: bool = False) -> bytes:
    match outcome.WhichOneof("result"):
        case "reply":
            return outcome.reply
        case "rejection":
            raise Rejected(outcome.rejection, at, repeated)
        case "trapped":
            kind = _TRAP_KINDS.get(outcome.trapped.kind, "unspecified")
            raise Trapped(kind, outcome.trapped.message, at, repeated)
    raise local_error("INTERNAL", "the response contains no outcome")
