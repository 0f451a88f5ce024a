"""The conformance suite tests most of `$import`. Its plugin has no table of maps."""

import json

from quorate.typed import Machine, Table
from quorate.typed.testing import Harness


class Meter(Machine):
    usage = Table[str, dict[str, int]]("usage")


def test_map_with_its_keys_in_another_order_is_the_same_row() -> None:
    rows = [["", "a", row] for row in ({"x": 1, "y": 2}, {"y": 2, "x": 1}, {"y": 1, "x": 2})]
    request = {"method": "$import", "args": {"table": "usage", "rows": rows, "replace": False, "dryRun": False}}
    assert json.loads(Harness(Meter).submit(json.dumps(request).encode())) == ["added", "unchanged", "kept"]
