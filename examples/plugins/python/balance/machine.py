"""A shared counter, as a memory machine. See ../../README.md for its commands and queries."""

import os
import sys
import time

from quorate.memory import Callback, Context, Host, MemoryMachine, Rejection

LARGEST = 2**64 - 1
#: The number of recent leader changes to keep.
LEADERS_MAX = 100
#: The ID of the only timer.
RESET = 0
LEVELS = ("trace", "debug", "info", "warn", "error")


def text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError:
        raise Rejection("commands and queries are UTF-8 text") from None


def parse_u64(word: str) -> int | None:
    """Parses an unsigned 64-bit decimal integer. Returns None if it is invalid."""
    if word.isascii() and word.isdigit() and int(word) <= LARGEST:
        return int(word)
    return None


def number(word: str) -> int:
    found = parse_u64(word)
    if found is None:
        raise Rejection(f"not a whole number from 0 to {LARGEST}: {word}")
    return found


class Balance(MemoryMachine):
    def __init__(self) -> None:
        self.value = 0
        # The term and log index of each leader change.
        self.leaders: list[tuple[int, int]] = []

    def apply(self, context: Context, command: bytes) -> str | int:
        line = text(command)
        match line.split(" ", 2):
            case ["say", level, message]:
                if level not in LEVELS:
                    raise Rejection(f"unknown level `{level}`")
                getattr(context, level)(message)
                return "ok"
        if line.startswith("print "):
            print(line.removeprefix("print "), flush=True)
            return "ok"
        if line.startswith("warn "):
            print(line.removeprefix("warn "), file=sys.stderr, flush=True)
            return "ok"
        # Split the bytes, because str.split also splits at non-ASCII whitespace.
        words = [word.decode() for word in command.split()]
        match words:
            case ["add", word]:
                amount = number(word)
                return self.change(context, "add", self.value + amount, amount)
            case ["subtract", word]:
                amount = number(word)
                return self.change(context, "subtract", self.value - amount, amount)
            case ["note-leader", word]:
                self.note(number(word), context.index)
                return "ok"
            case ["reset-at", word]:
                context.set_timer(RESET, number(word))
                return "ok"
            case ["keep"]:
                context.cancel_timer(RESET)
                return "ok"
            case ["now"]:
                return time.time_ns() // 1_000_000
            case ["entropy"]:
                return int.from_bytes(os.urandom(8), "little")
            case ["draw"]:
                return context.random()
            case ["where"]:
                return f"{context.index} {context.ordinal} {context.time_ms}"
            case ["trap"]:
                raise RuntimeError("the `trap` command always traps")
        raise Rejection(f"unknown command `{line}`")

    def query(self, host: Host, request: bytes) -> str | int:
        match text(request):
            case "get":
                return self.value
            case "leaders":
                return "\n".join(f"term {term} at index {index}" for term, index in self.leaders)
            case "group":
                group = host.group()
                return f"{group.id} {group.name}"
            case line:
                raise Rejection(f"unknown query `{line}`")

    def change(self, context: Context, verb: str, changed: int, amount: int) -> int:
        if not 0 <= changed <= LARGEST:
            raise Rejection(f"cannot {verb} {amount}: the value is {self.value} and must stay from 0 to {LARGEST}")
        self.value = changed
        context.emit("changed", self.value)
        return self.value

    def note(self, term: int, index: int) -> None:
        """Records a leader change. A term has only one leader, so duplicates are ignored."""
        if all(known != term for known, _ in self.leaders):
            self.leaders = [*self.leaders, (term, index)][-LEADERS_MAX:]

    def fired(self, context: Context, id: int) -> None:
        context.emit("reset", self.value)
        self.value = 0

    def save(self) -> str:
        leaders = "".join(f"leader {term} {index}\n" for term, index in self.leaders)
        return f"balance 1\nvalue {self.value}\n{leaders}"

    def load(self, saved: bytes) -> None:
        match [line.split(" ") for line in text(saved).splitlines()]:
            case [["balance", "1"], ["value", value], *leaders] if parse_u64(value) is not None:
                self.value = int(value)
            case _:
                raise Rejection("not a balance snapshot in format 1")
        for leader in leaders:
            match leader:
                case ["leader", term, index] if None not in (parse_u64(term), parse_u64(index)):
                    self.leaders.append((int(term), int(index)))
                case _:
                    raise Rejection("invalid leader record")

    state_version = 1

    def migrate(self, saved: bytes, from_version: int) -> None:
        """State version 0 contained only the value."""
        if from_version != 0:
            raise Rejection(f"unknown state version {from_version}")
        value = parse_u64(text(saved))
        if value is None:
            raise Rejection("invalid state for version 0")
        self.value = value

    def leader_start(self, callback: Callback, term: int) -> None:
        """Only this replica gets the callback, so it proposes a command to record the change on all replicas."""
        callback.info(f"became leader in term {term}")
        callback.propose(f"note-leader {term}")
