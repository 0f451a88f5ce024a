"""The command `$import`, which loads rows into a table. `docs/reference/typed.md` specifies it."""

import json
from typing import Any

from .. import ranges
from .. import store as raw
from .._host import store
from . import _json
from ._codec import Convert
from ._context import Context
from ._declarations import ROUTING_KEY_BYTES_MAX, InvalidArguments, Rejection, encode_rejection
from ._json import Mismatch
from ._table import Table

_ARGUMENTS = {"table": str, "rows": list, "replace": bool, "dryRun": bool}


def run(tables: list[Table[Any, Any]], is_routed: bool, ctx: Context, args: dict[str, Any]) -> bytes:
    """Replies with a verdict for each row."""
    if {name: type(value) for name, value in args.items()} != _ARGUMENTS:
        raise Mismatch("expected `table`, `rows`, `replace` and `dryRun`")
    table = next((each for each in tables if each.name == args["table"]), None)
    if table is None:
        raise Mismatch("the plugin has no such table").within("table")
    verdicts = []
    for row in args["rows"]:
        if type(row) is not list or len(row) != 3 or len(_json.text(row[0]).encode()) > ROUTING_KEY_BYTES_MAX:
            raise Mismatch("expected [ROUTING_KEY, KEY, ROW]").within("rows")
        ctx.routing_key, key, value = row
        if is_routed and not ranges.owns(ranges.position_of(ctx.routing_key)):
            verdicts.append(b'"elsewhere"')
            continue
        try:
            verdicts.append(_store_row(table, ctx, key, value, args["replace"]))
        except Rejection as rejection:
            verdicts.append(encode_rejection(rejection))
    reply = b"[%b]" % b",".join(verdicts)
    if args["dryRun"]:
        raise DryRun(b'{"code":"DRY_RUN","message":"nothing was changed","data":%b}' % reply)
    return reply


class DryRun(raw.Rejection):
    """Carries the verdicts of a dry run. As a rejection, it makes the host undo the command."""


def _decode(field: str, convert: Convert, value: object) -> Any:
    try:
        return convert(value)
    except Mismatch as error:
        error.within(field)
        raise InvalidArguments(str(error), field=error.field) from None


def _store_row(table: Table[Any, Any], ctx: Context, key_json: object, row_json: object, replace: bool) -> bytes:
    key, row = _decode("key", table._key.codec.load, key_json), _decode("value", table._row.load, row_json)
    old = store().get(table._locate(ctx, key))
    if old is not None and _is_same(table, old, row):
        return b'"unchanged"'
    if old is not None and not replace:
        return b'"kept"'
    table.put(ctx, key, row)
    return b'"added"' if old is None else b'"replaced"'


def _is_same(table: Table[Any, Any], stored: bytes, row: object) -> bool:
    """Decodes the stored row, because an earlier version may have written it."""
    try:
        old, new = table._row.dump(table._row.read(stored), "row"), table._row.dump(row, "row")
        return old == new or (len(old) == len(new) and _sorted(old) == _sorted(new))
    except Mismatch:
        return False


def _sorted(text: bytes) -> str:
    """Returns JSON text with its maps' keys in order."""
    return json.dumps(_json.parse(text), sort_keys=True)
