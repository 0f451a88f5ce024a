"""The four exceptions. They share no base class, so that no handler hides an unknown outcome by accident."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from ._types import Position


@dataclass(eq=False)
class QuorateError(Exception):
    """The call failed. If it was a command, it was not applied and will not be.

    Attributes:
        reason: The stable, machine-readable error code, such as `GROUP_NOT_FOUND`.
        message: What happened.
        cause: The typical cause.
        remedy: The suggested remedy.
        metadata: Further details, which depend on the reason.
    """

    reason: str
    message: str
    cause: str
    remedy: str
    metadata: Mapping[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.reason}: {self.message}\n  cause: {self.cause}\n  remedy: {self.remedy}"


@dataclass(eq=False)
class OutcomeUnknown(Exception):
    """The request may have taken effect, or may do so later. `last_error` ended the retries."""

    last_error: QuorateError

    def __str__(self) -> str:
        return (
            f"the outcome of the request is unknown: {self.last_error.message}\n"
            "  remedy: retry with the same idempotency key if it had one, and otherwise check the state first"
        )


@dataclass(eq=False)
class Rejected(Exception):
    """The plugin refused the request with `payload`. The state is unchanged. Queries have no `position`."""

    payload: bytes
    position: Position | None = None
    repeated: bool = False

    def __str__(self) -> str:
        return self.payload.decode(errors="backslashreplace")


@dataclass(eq=False)
class Trapped(Exception):
    """The plugin crashed or exceeded a limit. The state is unchanged.

    `kind` is, for example, `instruction` or `out_of_fuel`. Queries have no `position`.
    """

    kind: str
    message: str
    position: Position | None = None
    repeated: bool = False

    def __str__(self) -> str:
        return f"the plugin trapped ({self.kind}): {self.message}"


# The causes and remedies of errors that do not come from a node.
_LOCAL = {
    "CLIENT_CLOSED": ("`close` was called, or the `with` block ended", "create a new client"),
    "DEADLINE_EXCEEDED": (
        "the node or the group is slow or busy, or the timeout is too short",
        "try again, or increase `timeout`",
    ),
    "INTERNAL": (
        "the server is not a Quorate node of this release, or a proxy refused the call",
        "check the address, and that the nodes are at least as new as the client",
    ),
    "INVALID_ARGUMENT": ("an argument is malformed or out of range", "correct the argument"),
    "NOT_FINALIZED": ("the node runs an earlier release", "upgrade all nodes, and finalize the cluster"),
    "NO_QUORUM": (
        "half or more of the group's nodes are unreachable, or an election is in progress",
        "bring back the nodes that `quorate node list` shows as missing, or increase `timeout`",
    ),
    "OVERLOADED": ("other commands used up `entry_output_bytes_max`", "try again, or raise that limit"),
    "TOKEN_MISSING": ("the token callback raised an exception", "see this error's `__cause__`"),
    "UNREACHABLE": (
        "the node is down, the address is wrong, or the TLS handshake failed",
        "check the address, `ca_file`, and that the node is running; `quorate dev` starts a local node",
    ),
}


def local_error(reason: str, message: str) -> QuorateError:
    # The message may quote a token that was passed as the wrong argument.
    return QuorateError(
        reason, re.sub(r"quorate_\d+_\d+_\w+|eyJ[\w.-]{20,}", "<token>", message), *_LOCAL[reason]
    )


def invalid(message: str) -> QuorateError:
    return local_error("INVALID_ARGUMENT", message)


def denied_to_users(error: QuorateError) -> bool:
    """Whether the client has an end user's JWT, and only tokens may make the call."""
    return error.reason == "PERMISSION_DENIED" and error.metadata.get("jwt") == "user"


def closed() -> QuorateError:
    return local_error("CLIENT_CLOSED", "the client is closed")
