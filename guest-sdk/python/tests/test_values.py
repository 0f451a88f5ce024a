"""Requests, the shared vectors, and the types that the vectors do not cover."""

import json
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Literal, NewType

import pytest

from machine import Probe, Values
from quorate.typed import Context, InvalidArguments, Machine, Rejection, command
from quorate.typed.testing import Harness

VECTORS = json.loads((Path(__file__).parents[3] / "tests/typed/vectors.json").read_bytes())
Label = NewType("Label", str)


def request(method: str, args: object) -> bytes:
    return json.dumps({"method": method, "args": args}).encode()


def invalid_field(machine: type[Machine], encoded: bytes) -> str:
    with pytest.raises(InvalidArguments) as caught:
        Harness(machine).submit(encoded)
    return caught.value.field


@pytest.mark.parametrize("vector", VECTORS["valid"])
def test_valid_vectors(vector: dict[str, Any]) -> None:
    group, args = Harness(Probe), {vector["field"]: vector.get("input", vector["json"])}
    assert json.loads(group.query(request("native", args))) == vector["native"]
    assert json.loads(group.submit(request("echo", args))) == {vector["field"]: vector["json"]}


@pytest.mark.parametrize("vector", VECTORS["invalid"])
def test_invalid_vectors(vector: dict[str, Any]) -> None:
    assert invalid_field(Probe, request("echo", {vector["field"]: vector["input"]})) == vector["path"]


@pytest.mark.parametrize(("levels", "path"), [(64, "list[0]"), (65, "")])
def test_the_nesting_limit_is_exact(levels: int, path: str) -> None:
    nested = json.loads("[" * (levels - 2) + "]" * (levels - 2))
    assert invalid_field(Probe, request("echo", {"text": '"[[\\', "list": nested})) == path


def test_a_method_of_another_kind_is_explained() -> None:
    with pytest.raises(Rejection, match="'whoami' is a query, not a command") as caught:
        Harness(Probe).submit(request("whoami", {}))
    assert caught.value.code == "UNKNOWN_METHOD"


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("time", datetime(2026, 1, 1)),
        ("integer", 2**53),
        ("uint64", -1),
        ("float", float("nan")),
        ("decimal", Decimal("1e999999")),
        ("text", "\ud800"),
        ("items", [{"name": "a", "count": 1}]),
        ("map", {1: 1}),
    ],
)
def test_a_value_without_a_json_form_is_refused(name: str, value: Any) -> None:
    with pytest.raises(TypeError, match=f"`echo`: {name}"):
        Harness(Probe).call(Probe.echo, Values(**{name: value}))


@dataclass
class Tree:
    """A node."""

    label: Annotated[Label, "Not empty."]
    kind: Literal["leaf", "branch"] = "leaf"
    children: list["Tree"] = field(default_factory=list)
    extra: Any = None

    def __post_init__(self) -> None:
        if not self.label:
            raise ValueError("the label is empty")


class Forest(Machine):
    @command
    def plant(self, ctx: Context, tree: Tree, others: list[Tree] = []) -> list[Tree]:  # noqa: B006
        """Plants a tree."""
        others.append(tree)
        return others


def test_recursive_types_round_trip() -> None:
    tree = Tree(Label("a"), "branch", [Tree(Label("b"), extra={"x": [1, None]})])
    assert Harness(Forest).call(Forest.plant, tree) == [tree]


def test_a_mutable_default_does_not_outlive_a_call() -> None:
    group, plant = Harness(Forest), request("plant", {"tree": {"label": "a"}})
    assert group.submit(plant) == group.submit(plant)


def test_post_init_validates_arguments() -> None:
    tree = {"label": "a", "children": [{"label": ""}]}
    assert invalid_field(Forest, request("plant", {"tree": tree})) == "tree.children[0]"


def test_the_description_has_named_types_and_docstrings() -> None:
    description = json.loads(Harness(Forest).query(request("$describe", {})))
    assert description["commands"]["plant"]["description"] == "Plants a tree."
    assert description["$defs"]["Tree"] == {
        "type": "object",
        "description": "A node.",
        "required": ["label"],
        "properties": {
            "label": {"type": "string", "description": "Not empty."},
            "kind": {"type": "string", "enum": ["leaf", "branch"]},
            "children": {"type": "array", "items": {"$ref": "#/$defs/Tree"}},
            "extra": {},
        },
    }


def test_the_first_unknown_field_is_reported_before_an_invalid_one() -> None:
    assert invalid_field(Probe, request("add", {"name": 1, "z": 1, "a": 1})) == "z"
