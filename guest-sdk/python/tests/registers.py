"""A memory machine that reshards. It keeps the last command of each routing key."""

from io import BytesIO

from quorate.memory import Context, Host, MemoryMachine, from_ordered, ordered
from quorate.ranges import position_of, routing_key


def encode(position: bytes, value: bytes) -> bytes:
    return ordered(len(position)) + position + ordered(len(value)) + value


class Registers(MemoryMachine):
    def __init__(self) -> None:
        self.values: dict[bytes, bytes] = {}

    def apply(self, context: Context, command: bytes) -> None:
        self.values[position_of(routing_key() or b"")] = command

    def query(self, host: Host, request: bytes) -> bytes | None:
        return self.values.get(position_of(routing_key() or b""))

    def save(self) -> bytes:
        return b"".join(encode(*entry) for entry in sorted(self.values.items()))

    def load(self, saved: bytes) -> None:
        read = BytesIO(saved).read
        while length := read(8):
            position = read(from_ordered(length))
            self.values[position] = read(from_ordered(read(8)))

    def release(self, context: Context, floor: bytes, size: int) -> tuple[bytes, bytes]:
        movable = sorted(position for position in self.values if position >= floor)
        border, data = floor, bytearray()
        while movable and len(data) <= size:
            border = movable.pop()
            data += encode(border, self.values.pop(border))
        return border if movable else floor, bytes(data)

    def adopt(self, context: Context, data: bytes) -> None:
        self.load(data)
