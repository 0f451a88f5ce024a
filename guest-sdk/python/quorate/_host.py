"""The host's interfaces. They exist only in a component, but any Python can import a machine to test its functions."""

import importlib
from typing import Any


def _interface(name: str) -> Any:
    try:
        return importlib.import_module(f"wit_world.imports.{name}")
    except ImportError:
        return None


# Imported at build time rather than at the first call.
_host, _store, _stream, _caller = (_interface(name) for name in ("host", "store", "snapshot_stream", "caller"))
_range, _event_key, _outbox = _interface("range"), _interface("event_key"), _interface("outbox")
_user = _interface("user")

#: The maximum number of bytes transferred per host call.
CHUNK_BYTES_MAX = 1 << 20


def _require(interface: Any) -> Any:
    if interface is None:
        raise RuntimeError("the host is available only in a component; run the plugin with `quorate plugin test`")
    return interface


# `host` and `store` call `_require` only to fail, because every call costs fuel.
def host() -> Any:
    return _require(_host) if _host is None else _host


def store() -> Any:
    return _require(_store) if _store is None else _store


def caller() -> Any:
    if _host is not None and _caller is None:
        raise RuntimeError('caller() requires imports = ["caller"] under [plugin] in quorate.toml')
    return _require(_caller)


def claims() -> str | None:
    """Returns the caller's selected claims as the text of a JSON object, or None unless the caller is a user."""
    return None if _user is None else _user.claims()


def key_range() -> Any:
    if _range is not None:
        return _range
    if _host is not None:
        raise RuntimeError('quorate.ranges requires imports = ["range"] under [plugin] in quorate.toml')
    return _require(_range)


def event_key() -> Any:
    if _host is not None and _event_key is None:
        raise RuntimeError('set_event_key() requires imports = ["event-key"] under [plugin] in quorate.toml')
    return _require(_event_key)


def outbox() -> Any:
    if _host is not None and _outbox is None:
        raise RuntimeError('send() requires imports = ["outbox"] under [plugin] in quorate.toml')
    return _require(_outbox)


def write_stream(data: bytes) -> None:
    for start in range(0, len(data), CHUNK_BYTES_MAX):
        _require(_stream).write(data[start : start + CHUNK_BYTES_MAX])


def read_stream() -> bytes:
    return b"".join(iter(lambda: _require(_stream).read(CHUNK_BYTES_MAX), b""))
