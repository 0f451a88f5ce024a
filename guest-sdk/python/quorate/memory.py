"""A memory machine keeps its state in its own attributes, and implements `save` and `load`.

    from quorate.memory import MemoryMachine

    class Sum(MemoryMachine):
        def __init__(self):
            self.sum = 0

        def apply(self, context, command):
            self.sum += int(command)
            return self.sum

        def query(self, host, request):
            return self.sum

        def save(self):
            return self.sum

        def load(self, saved):
            self.sum = int(saved)

A rejection must leave the state unchanged, so validate a command before modifying the state.
"""

from . import Callback, Caller, Context, Group, Host, Rejection, _check_result, _Data, as_bytes, from_ordered, ordered
from ._host import CHUNK_BYTES_MAX as CHUNK_BYTES_MAX
from ._host import read_stream, write_stream

__all__ = [
    "Callback",
    "Caller",
    "Context",
    "Group",
    "Host",
    "MemoryMachine",
    "Rejection",
    "as_bytes",
    "from_ordered",
    "ordered",
]


class MemoryMachine:
    """The base class to extend. By default, it rejects commands, queries and migrations, and ignores callbacks."""

    def apply(self, context: Context, command: bytes) -> _Data | None:
        raise Rejection("this machine takes no commands")

    def query(self, host: Host, request: bytes) -> _Data | None:
        raise Rejection("this machine answers no queries")

    def save(self) -> _Data | None:
        """Returns the whole state. It must return the same bytes on every replica. The default saves nothing, which
        is correct only for a machine without state, so each checkpoint logs a warning until you override it."""
        return b""

    def load(self, saved: bytes) -> None:
        """Restores the state that `save` returned. Called on a fresh instance."""

    def fired(self, context: Context, id: int) -> None:
        """Called when a timer is due. Requires exports = ["timers"] in quorate.toml."""

    #: The version of the state that `save` writes, from 1. Needs exports = ["upgrade"].
    state_version = 0

    def migrate(self, saved: bytes, from_version: int) -> None:
        """Called instead of `load` during an upgrade, with a snapshot of state version `from_version`. After a
        `Rejection` or any other exception, the group keeps its previous plugin version. Requires
        exports = ["upgrade"]."""
        raise Rejection(f"this machine knows no state of version {from_version}")

    # The rest needs exports = ["lifecycle"]. These callbacks run on a separate instance and cannot change replicated
    # state directly.

    def leader_start(self, callback: Callback, term: int) -> None:
        """Called when this replica becomes the leader."""

    def leader_stop(self, callback: Callback, term: int) -> None:
        """Called when this replica stops being the leader."""

    def start_following(self, callback: Callback, leader: int, term: int) -> None:
        """Called when this replica starts following the replica `leader`."""

    def stop_following(self, callback: Callback, leader: int, term: int) -> None:
        """Called when this replica stops following the replica `leader`."""

    def configuration_committed(self, callback: Callback, index: int, voters: list[int], learners: list[int]) -> None:
        """Called when a membership change is committed."""

    def error(self, callback: Callback, message: str) -> None:
        """Called when the replica stops applying entries because of an error."""

    def shutdown(self, callback: Callback) -> None:
        """Called when the replica shuts down gracefully."""

    def _applying(self) -> tuple[()]:
        return ()

    def _reading(self) -> tuple[()]:
        return ()

    def _write(self) -> None:
        # A warning rather than an error, because a machine without state works with the default.
        if getattr(self.save, "__func__", None) is MemoryMachine.save:
            Host().warn(
                f"{type(self).__name__} does not define `save`, so this checkpoint discards its state; define `save` "
                'and `load`, or a `save` that returns b"" if the machine has no state'
            )
        write_stream(as_bytes(self.save()))

    def _read(self) -> None:
        _check_result(self.load(read_stream()))  # type: ignore[func-returns-value]

    def _migrate(self, from_version: int) -> None:
        _check_result(self.migrate(read_stream(), from_version))  # type: ignore[func-returns-value]
