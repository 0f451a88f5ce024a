"""The commands with which an operator retries or cancels a failing call."""

from typing import Any

from .._host import caller
from . import _json, _scheduler
from ._declarations import Forbidden

METHODS = ("$retry", "$cancel", "$import")


def require_operator(method: str) -> None:
    identity = caller().get()
    if identity is not None and identity.role not in ("publish", "admin"):
        raise Forbidden(f"{method} needs the publish role")


def run(method: str, args: dict[str, Any], now_ms: int) -> bytes:
    """Replies whether the call was failing."""
    if args.keys() != {"key", "id"}:
        raise _json.Mismatch("expected the strings `key` and `id`")
    key, id = _json.text(args["key"]), _json.text(args["id"])
    if method == "$retry":
        return _json.dump(_scheduler.retry_failing(key, id, now_ms))
    return _json.dump(_scheduler.cancel_failing(key, id))
