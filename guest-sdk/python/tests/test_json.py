"""The SDK calls the C code behind `json` directly, and must agree with that module."""

import json
from collections.abc import Callable
from random import Random

import pytest

from quorate.typed import _json

SCALARS = [None, True, False, 0, -1, 2**53, -(10**30), 1.0, -0.0, 1e-7, 1e22, "", 'a"\\/\n\0\x7f', "zoë\u2028😀"]
EDITS = ["", " ", "\t\r\n", "\f", "\xa0", "\ufeff", '"', "\\", ",", ":", "]", "}", "0", "-", "x", "NaN"]


def random_value(random: Random, levels: int = 3) -> object:
    kind = random.randrange(3) if levels else 0
    if kind == 0:
        return random.choice(SCALARS)
    items = [random_value(random, levels - 1) for _ in range(random.randrange(4))]
    return items if kind == 1 else {str(random.choice(SCALARS)): item for item in items}


def outcome(parse: Callable[[str], object], document: str) -> str:
    try:
        return repr(parse(document))
    except ValueError as error:
        return str(error).removeprefix("invalid JSON: ")


def test_dump_agrees_with_the_json_module() -> None:
    random = Random(1)
    for _ in range(1000):
        value = random_value(random)
        assert _json.dump(value) == json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()


def test_parse_agrees_with_the_json_module() -> None:
    random, decode = Random(2), json.JSONDecoder(parse_constant=_json._refuse_constant).decode
    for _ in range(5000):
        document = json.dumps(random_value(random), ensure_ascii=False)
        at = random.choice([0, len(document), random.randrange(len(document))])
        document = document[:at] + random.choice(EDITS) + document[at + random.randrange(2) :]
        assert outcome(lambda text: _json.parse(text.encode()), document) == outcome(decode, document), document


@pytest.mark.parametrize("sign", [1, -1])
def test_the_integer_limit_is_exact(sign: int) -> None:
    assert _json.integer(sign * (2**53 - 1)) == sign * (2**53 - 1)
    with pytest.raises(_json.Mismatch):
        _json.integer(sign * 2**53)


def test_the_shortest_request_that_nests_too_deeply_is_refused() -> None:
    _json.check_nesting(b"[" * 64)
    with pytest.raises(_json.Mismatch):
        _json.check_nesting(b"[" * 65)
