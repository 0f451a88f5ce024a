"""The component's entry module. Checks that machine.py defines exactly the interfaces that quorate.toml lists, and
exports the SDK's classes. The toolchain prepends `KIND`, and `LISTED`, which holds the `exports` of quorate.toml."""

import os
import sys
import warnings
from collections.abc import Callable
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, NoReturn

if TYPE_CHECKING:
    KIND: str = ""
    LISTED: list[str] = []

# Send each printed line to the node's log immediately.
sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]

# Tests also run this module on the local interpreter, without the toolchain's other modules.
_generator: Any = SimpleNamespace()
if sys.platform == "wasi":
    import quorate_generator

    _generator = quorate_generator.install()


def _is_native(module: str) -> bool:
    """Returns whether the project has the module as compiled code, or only the standard library does."""
    *packages, name = module.split(".")
    directories = filter(os.path.isdir, (os.path.join(root, *packages) for root in sys.path))
    files = (file for directory in directories for file in os.listdir(directory))
    if any(file.startswith(f"{name}.") and file.endswith((".so", ".pyd")) for file in files):
        return True
    return module in sys.stdlib_module_names and module not in sys.modules


def _import_advice(error: BaseException) -> "str | None":
    """Packages often raise their own error for a failed import, so this follows the chain of exceptions."""
    if isinstance(error, ImportError) and error.name and _is_native(error.name):
        return (
            f"{error.name} is a native extension, which a plugin cannot load, because it runs on WebAssembly; "
            "use a package in pure Python (see docs/plugins/libraries.md)"
        )
    cause = error.__cause__ or error.__context__
    if advice := cause and _import_advice(cause):
        return advice
    if isinstance(error, ModuleNotFoundError):
        return (
            "the build sees only the packages in the plugin's directory; install one with "
            "`pip install --target . PACKAGE`, unless it has native extensions"
        )
    return None


try:
    import machine as _source
except ImportError as _error:
    if _advice := _import_advice(_error):
        _error.add_note(_advice)
    raise

# The members of a machine that implement each optional interface.
_PARTS = {
    "answers": ("answered",),
    "lifecycle": (
        "leader_start",
        "leader_stop",
        "start_following",
        "stop_following",
        "configuration_committed",
        "error",
        "shutdown",
    ),
    "resharding": ("release", "adopt"),
    "timers": ("fired",),
    "upgrade": ("migrate", "state_version"),
}
# Common names that a machine may use for its own purposes, without exporting the interface.
_COMMON = ("error", "shutdown", "release", "adopt", "answered")
# CO_GENERATOR, CO_COROUTINE and CO_ASYNC_GENERATOR. Importing `inspect` for them would enlarge every component.
_DEFERRED_FLAGS = 0x20 | 0x80 | 0x200


def _refuse(reason: str) -> NoReturn:
    # The toolchain recognizes the error by the prefix `quorate:`.
    raise TypeError(f"quorate: {reason}")


def _is_machine(value: object) -> bool:
    is_own_class = isinstance(value, type) and value.__module__ == _source.__name__
    return is_own_class and (hasattr(value, "_applying") or hasattr(value, "_quorate_dispatcher"))


def _check(machines: list[type]) -> None:
    base = {"store": "StoreMachine", "memory": "MemoryMachine", "typed": "Machine"}[KIND]
    if len(machines) != 1:
        _refuse(f"machine.py defines {len(machines)} machines; define exactly one `class NAME({base}):`")
    (machine,) = machines
    own = [value for value in machine.__mro__ if not value.__module__.startswith("quorate.") and value is not object]
    if all(value.__name__ != base or value in own for value in machine.__mro__):
        _refuse(
            f'quorate.toml sets kind = "{KIND}", but {machine.__name__} in machine.py is not a {base}; '
            "change one of them"
        )
    if KIND == "typed":
        if "lifecycle" in LISTED:
            _refuse('a typed machine has no lifecycle callbacks; remove "lifecycle" from quorate.toml')
        return
    required = ("apply", "query", "save", "load") if KIND == "memory" else ("apply", "query")
    for method in (*required, *(method for name in LISTED for method in _PARTS[name])):
        code = getattr(getattr(machine, method, None), "__code__", None)
        if code and code.co_flags & _DEFERRED_FLAGS:
            _refuse(f"`{method}` is async or a generator, so its body would never run; remove `async` and `yield`")
    for name, methods in _PARTS.items():
        defined = [method for method in methods if any(method in vars(value) for value in own)]
        if name in LISTED:
            missing = [method for method in methods if method not in defined]
            if not defined or (name == "resharding" and missing):
                _refuse(
                    f'quorate.toml lists "{name}", but {machine.__name__} in machine.py defines no `{missing[0]}`; '
                    f'define it, or remove "{name}"'
                )
            continue
        for method in defined:
            if method not in _COMMON:
                listed = ", ".join(f'"{part}"' for part in [*LISTED, name])
                _refuse(
                    f'machine.py has `{method}`, which is never called because quorate.toml does not list "{name}"; '
                    f"write exports = [{listed}] there"
                )


_check([value for value in vars(_source).values() if _is_machine(value)])

from quorate.component import Lifecycle, Machine, Snapshot, Timers, Upgrade  # noqa: E402

_interfaces: list[type] = [Lifecycle, Machine, Snapshot, Timers, Upgrade]
# A project's copy of the SDK may be older than these interfaces.
if "resharding" in LISTED:
    try:
        from quorate.component import Resharding
    except ImportError:
        _refuse(
            "the SDK in quorate/ does not support resharding; copy it from a project created by `quorate plugin new`"
        )
    _interfaces.append(Resharding)
if "answers" in LISTED:
    try:
        from quorate.component import Answers
    except ImportError:
        _OUTDATED = (
            "the SDK in quorate/ does not support messages; copy it from a project created by `quorate plugin new`"
        )
        if KIND != "typed":
            _refuse(_OUTDATED)

        # Every typed plugin has this export, even if its SDK cannot send.
        class Answers:  # type: ignore[no-redef]
            def answered(self, *answer: object) -> None:
                raise RuntimeError(_OUTDATED)

    _interfaces.append(Answers)

# The messages about coroutines that the current call dropped without running them.
_never_awaited: list[str] = []


def _note_unraisable(unraisable: "sys.UnraisableHookArgs") -> None:
    if unraisable.exc_type is RuntimeWarning:
        _never_awaited.append(str(unraisable.exc_value))
    else:
        sys.__unraisablehook__(unraisable)


# Python warns in the coroutine's finalizer, from which an exception reaches only this hook.
warnings.filterwarnings("error", "coroutine .* was never awaited", RuntimeWarning)
sys.unraisablehook = _note_unraisable


def _explained(method: Callable[..., object]) -> Callable[..., object]:
    """Renews the random numbers, explains a late import or an exit, and traps if a coroutine was never awaited."""

    def explained(*values: object) -> object:
        _generator.is_stale = True
        try:
            return method(*values)
        except ImportError as error:
            error.msg = f"{error.msg}; modules cannot be loaded at run time, so import it at the top of machine.py"
            raise
        except SystemExit as error:
            # The interpreter would exit without a traceback.
            raise RuntimeError("a plugin must not exit; reject the request instead") from error
        finally:
            if _never_awaited:
                raise RuntimeError(
                    f"{_never_awaited.pop()}; a plugin has no event loop, so make the function synchronous"
                )

    return explained


for _interface in _interfaces:
    for _name, _method in list(vars(_interface).items()):
        if not _name.startswith("_"):
            setattr(_interface, _name, _explained(_method))

# The local interpreter has files, and must not abort.
if sys.platform == "wasi":
    import quorate_sandbox

    quorate_sandbox.prepare()
