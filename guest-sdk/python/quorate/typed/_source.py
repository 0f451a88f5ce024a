"""Builds a function from source text.

A plugin's names enter the text only as string literals, and its classes and values only as global variables.
"""

from functools import cache
from types import CodeType, FunctionType, SimpleNamespace
from typing import Any

from ._codec import Convert
from ._json import Mismatch


class Source:
    """The lines and the global variables of a function with one parameter."""

    def __init__(self, parameter: str, **variables: object) -> None:
        self._lines = [f"def convert({parameter}):"]
        self._globals: dict[str, Any] = {"Mismatch": Mismatch, **variables}
        self._attributes: dict[str, str] = {}

    def add(self, depth: int, *lines: str) -> None:
        self._lines += ("    " * depth + line for line in lines)

    def constant(self, value: object) -> str:
        """Returns the name of a new global variable."""
        self._globals[name := f"constant{len(self._globals)}"] = value
        return name

    def attribute(self, name: str) -> str:
        """Returns a placeholder that `build` renames in the compiled code, because `getattr` would cost more."""
        self._attributes[placeholder := f"attribute{len(self._attributes)}"] = name
        return placeholder

    def add_creation(self, cls: Any, variables: dict[str, str]) -> None:
        """Makes the function return a record, given the variable of each field. Parameters become a dict."""
        by_name = "{" + ", ".join(f"{name!r}: {variable}" for name, variable in variables.items()) + "}"
        if cls is SimpleNamespace:
            self.add(1, f"return {by_name}")
            return
        arguments = ", ".join(variables.values()) if _takes_positions(cls, tuple(variables)) else f"**{by_name}"
        self.add(1, f"try: return {self.constant(cls)}({arguments})")
        self.add(1, "except ValueError as error: raise Mismatch(str(error)) from None")

    def build(self) -> Convert:
        exec(_compile("\n".join(self._lines)), self._globals)
        code = self._globals.pop("convert").__code__
        names = tuple(self._attributes.get(name, name) for name in code.co_names)
        return FunctionType(code.replace(co_names=names), self._globals)


# Each `Harness` defines its machine's methods again.
@cache
def _compile(text: str) -> CodeType:
    # A trap's traceback omits the frames of files in the SDK's directory.
    return compile(text, f"{__file__} (generated)", "exec")


def _takes_positions(cls: Any, names: tuple[str, ...]) -> bool:
    """Returns whether a class cannot tell positional arguments from keywords, which cost more than twice as much."""
    if (
        type(cls).__call__ is not type.__call__
        or cls.__new__ is not object.__new__
        or type(cls.__init__) is not FunctionType
    ):
        return False
    code = cls.__init__.__code__
    return code.co_posonlyargcount <= 1 and code.co_varnames[1 : code.co_argcount] == names
