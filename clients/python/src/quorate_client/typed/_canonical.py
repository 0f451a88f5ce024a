"""The canonical encoding of a request, which is the same in every language."""

import json
from decimal import Decimal


def canonical(request: bytes) -> bytes:
    """Rewrites a request with `method` first, and `args` in the form of RFC 8785."""
    parsed = json.loads(request)
    return f'{{"method":{_write(parsed["method"])},"args":{_write(parsed["args"])}}}'.encode()


def _write(value: object) -> str:
    if isinstance(value, dict):
        keys = sorted(value, key=lambda key: key.encode("utf-16-be"))
        return "{" + ",".join(f"{_write(key)}:{_write(value[key])}" for key in keys) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(_write, value)) + "]"
    if not isinstance(value, float):
        return json.dumps(value, ensure_ascii=False)
    if value == 0:
        return "0"
    # Both forms have the shortest digits, which `repr` finds.
    return format(Decimal(repr(value)), "f" if 1e-6 <= abs(value) < 1e21 else "e").removesuffix(".0")
