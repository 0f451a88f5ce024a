"""The index state, which records the indexes that are built, and where their build continues."""

from dataclasses import dataclass

from .._host import store
from . import _keys
from ._entries import Layout

STATE_KEY = b"\xfe\x05"


@dataclass
class State:
    """Instances are shared between calls, and must not be changed."""

    #: The store key at which the build continues, or empty if no build is running.
    cursor: bytes
    #: Whether each index is built, by its `Layout.signature`.
    built: dict[bytes, bool]

    @staticmethod
    def decode(source: bytes) -> "State":
        """Raises `ValueError` if the state is truncated."""
        if not source:
            return State(b"", {})
        cursor, at = _keys.unescape(source, 0)
        built = {}
        while at < len(source):
            end = _keys.skip_texts(source, at, 3)
            if end == len(source):
                raise ValueError("the index state is truncated")
            built[source[at:end]] = bool(source[end])
            at = end + 1
        return State(cursor, built)

    def encode(self) -> bytes:
        """Returns no bytes if there is neither a cursor nor an index."""
        if not self.cursor and not self.built:
            return b""
        indexes = (signature + bytes([is_built]) for signature, is_built in sorted(self.built.items()))
        return _keys.escape(self.cursor) + b"".join(indexes)

    def save(self) -> None:
        if encoded := self.encode():
            store().put(STATE_KEY, encoded)
        else:
            store().delete(STATE_KEY)

    def is_maintained(self, layout: Layout, route: bytes) -> bool:
        return self._has_reached(layout, route + _keys.ROWS)

    def is_readable(self, layout: Layout, route: bytes) -> bool:
        return self._has_reached(layout, route + _keys.CALLS)

    def _has_reached(self, layout: Layout, location: bytes) -> bool:
        is_built = self.built.get(layout.signature)
        return is_built is not None and (is_built or self.cursor >= location)


class IndexSet:
    """All indexes of a machine, in the order of the state."""

    def __init__(self, layouts: list[Layout]) -> None:
        self.layouts = sorted(layouts, key=lambda layout: layout.signature)
        self.complete = State(b"", {layout.signature: True for layout in self.layouts})
        #: What `read` returns if no state is stored. It equals `complete`, but is another object.
        self.absent = State(b"", self.complete.built)
        self._complete_bytes = self.complete.encode()

    def read(self) -> State:
        stored = store().get(STATE_KEY)
        if stored == self._complete_bytes:
            return self.complete
        return self.absent if stored is None else State.decode(stored)

    def matches(self, state: State) -> bool:
        """Returns whether a state lists exactly these definitions."""
        return state.built.keys() == self.complete.built.keys()

    def restarted(self, *states: State) -> State:
        """Returns the start of a build of every index that one of the states does not list as built."""
        built = {signature: all(state.built.get(signature) for state in states) for signature in self.complete.built}
        return State(_keys.ROUTES, built)
