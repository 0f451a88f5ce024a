"""Lists the public API of the client, a generated client and the guest SDK, for tests/compatibility.

Each line is a fact that stays true when a member or an optional parameter is added. A new required
field changes the line "CLASS is constructed from {...}".
"""

import importlib
import inspect
import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
MODULES = [
    "quorate_client",
    "quorate_client.pytest_plugin",
    "quorate_client.testing",
    "quorate_client.typed",
    "generated.probe",
    "quorate",
    "quorate.memory",
    "quorate.messages",
    "quorate.ranges",
    "quorate.store",
    "quorate.typed",
    "quorate.typed.testing",
    "quorate.users",
]
PROTOCOLS = re.compile(r"__(init|call|a?iter|a?next|a?enter|a?exit|contains|len|[gs]etitem|delitem)__")


def is_public(name: str) -> bool:
    return not name.startswith("_") or PROTOCOLS.fullmatch(name) is not None


def is_ours(value: object) -> bool:
    return getattr(value, "__module__", "").startswith(("quorate", "generated"))


def function_facts(path: str, function: Callable[..., object]) -> Iterator[str]:
    parameters = inspect.signature(function).parameters.values()
    required = []
    for position, parameter in enumerate(parameters):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"{path} takes {parameter.kind.description} arguments"
            continue
        if parameter.name == "self":
            continue
        if parameter.kind != parameter.POSITIONAL_ONLY:
            yield f"{path} takes {parameter.name} by keyword"
        if parameter.kind != parameter.KEYWORD_ONLY:
            yield f"{path} takes {parameter.name} at position {position}"
        if parameter.default is parameter.empty:
            required.append(parameter.name)
    keyword = "async def" if inspect.iscoroutinefunction(function) else "def"
    yield f"{path} is {keyword}({', '.join(required)})"


def required_fields(cls: type) -> Iterator[str]:
    """Covers a TypedDict, a NamedTuple, and a class that has no constructor of its own yet."""
    yield from getattr(cls, "__required_keys__", ())
    for constructor in filter(inspect.isfunction, (getattr(cls, name) for name in ("__new__", "__init__"))):
        for parameter in list(inspect.signature(constructor).parameters.values())[1:]:
            is_variadic = parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
            if parameter.default is parameter.empty and not is_variadic:
                yield parameter.name


def class_facts(path: str, cls: type) -> Iterator[str]:
    yield f"{path} is constructed from {{{', '.join(sorted(set(required_fields(cls))))}}}"
    for base in cls.__mro__[1:-1]:
        if is_public(base.__name__) and base.__name__ != "Generic":
            yield f"{path} extends {base.__name__}"
    for base in filter(is_ours, cls.__mro__):
        names = {*vars(base), *inspect.get_annotations(base)}
        names.update(re.findall(r"self\.(\w+)(?:: [^=\n]+)? = ", inspect.getsource(base)))
        for name in filter(is_public, names):
            yield f"{path}.{name}"
            member = getattr(cls, name, None)
            if inspect.isroutine(member) and callable(member) and is_ours(member):
                yield from function_facts(f"{path}.{name}", member)


def module_facts(module_name: str) -> Iterator[str]:
    module = importlib.import_module(module_name)
    defined = [
        name for name, value in vars(module).items() if getattr(value, "__module__", "") == module_name
    ]
    for name in filter(is_public, getattr(module, "__all__", defined)):
        path, value = f"{module_name}.{name}", getattr(module, name)
        yield path
        if inspect.isclass(value) and is_ours(value):
            yield from class_facts(path, value)
        elif inspect.isfunction(value):
            yield from function_facts(path, value)


if __name__ == "__main__":
    sys.path += [str(ROOT / "tests"), str(ROOT.parents[1] / "guest-sdk/python")]
    print(*sorted({fact for name in MODULES for fact in module_facts(name)}), sep="\n")
