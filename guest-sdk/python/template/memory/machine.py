"""A starter memory machine that keeps a running sum."""

from quorate.memory import Context, Host, MemoryMachine, Rejection

LARGEST = 2**64 - 1


def number(text: bytes, error_message: str) -> int:
    digits = text.strip()
    # bytes.isdigit accepts only ASCII digits.
    if not digits.isdigit():
        raise Rejection(error_message)
    return int(digits)


class Sum(MemoryMachine):
    def __init__(self) -> None:
        # The state.
        self.sum = 0

    def apply(self, context: Context, command: bytes) -> int:
        """Adds a number and replies with the new sum. Every replica applies every command, in the same order."""
        larger = self.sum + number(command, "expected a number")
        # Validate first, because a rejection must leave the state unchanged.
        if larger > LARGEST:
            raise Rejection("the sum would be too large")
        self.sum = larger
        context.emit("added", self.sum)
        return self.sum

    def query(self, host: Host, request: bytes) -> int:
        """Replies to any query with the sum. Queries are read-only."""
        return self.sum

    def save(self) -> int:
        """Returns the whole state. Anything omitted is lost at the next checkpoint."""
        return self.sum

    def load(self, saved: bytes) -> None:
        """Restores the state that `save` returned."""
        self.sum = number(saved, "the snapshot is not a number")
