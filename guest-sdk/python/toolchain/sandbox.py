"""Prepares the interpreter to run without files. A component is a snapshot of its memory, taken after `prepare`."""

import contextlib
import dis
import encodings
import gc
import importlib
import io
import os
import sys
import time
import traceback
from collections.abc import Iterator
from itertools import islice
from types import CodeType, FunctionType, TracebackType
from typing import Any

#: A call's log is limited to 64 lines by default, and the exception comes last.
TRACEBACK_FRAMES_MAX = 12
TRACEBACK_CAUSES_MAX = 2
TRACEBACK_MEMBERS_MAX = 8

#: Where componentize-py mounts the plugin's directory and the standard library.
_PLUGIN, _LIBRARY = "/0/", "/python/"
#: Modules that the interpreter's C code imports on first use, which a scan of bytecode cannot find.
_IMPORTED_BY_C = {"_strptime", "_pylong", "copyreg"}
#: Packages for terminals, files, processes, networks and development, which would only enlarge the component.
_UNUSABLE = {
    *("_pyrepl", "argparse", "getopt", "getpass", "optparse", "rlcompleter", "tkinter", "webbrowser"),
    *("_aix_support", "_osx_support", "importlib", "shutil", "sysconfig", "tarfile", "tempfile", "zipfile"),
    *("asyncio", "concurrent", "ctypes", "multiprocessing", "subprocess"),
    *("ftplib", "http", "smtplib", "socket", "ssl", "urllib.request", "urllib.error"),
    *("doctest", "pdb", "pydoc", "tracemalloc", "unittest"),
}


def prepare() -> None:
    """Runs after the plugin's modules have been imported."""
    if "zoneinfo" in sys.modules:
        _embed_time_zones(sys.modules["zoneinfo"])
    _import_lazy_modules()
    if "threading" in sys.modules:
        _explain_waits(sys.modules["threading"])
    sys.excepthook = _trap
    # The C library would subtract the time at which the plugin was built.
    vars(time).update(process_time=time.monotonic, process_time_ns=time.monotonic_ns)
    # Otherwise, a call could spend its fuel on a collection that traverses everything imported so far.
    gc.collect()
    gc.freeze()


def _embed_time_zones(zoneinfo: Any) -> None:
    """Serves `zoneinfo` from an in-memory copy of the pinned tzdata package."""
    (root,) = importlib.import_module("tzdata").__path__
    distinct: dict[bytes, bytes] = {}
    zones = {}
    with open(f"{root}/zones") as names:
        for name in names.read().split():
            with open(f"{root}/zoneinfo/{name}", "rb") as file:
                content = file.read()
            zones[name] = distinct.setdefault(content, content)

    def load_tzdata(key: str) -> io.BytesIO:
        if key not in zones:
            raise zoneinfo.ZoneInfoNotFoundError(f"No time zone found with key {key}")
        return io.BytesIO(zones[key])

    zoneinfo.reset_tzpath([])
    zoneinfo._common.load_tzdata = load_tzdata
    # The plugin may already have imported this function by name.
    original = zoneinfo.available_timezones
    for module in list(sys.modules.values()):
        for name, value in list(getattr(module, "__dict__", {}).items()):
            if value is original:
                setattr(module, name, lambda: set(zones))


def _explain_waits(threading: Any) -> None:
    """Events, queues, semaphores and futures all wait on a condition, where the C library traps without a message."""
    original = threading.Condition.wait

    def wait(self: object, timeout: float | None = None) -> object:
        if timeout is None:
            raise RuntimeError("this would wait forever, as a plugin has one thread; use a scheduled call or a timer")
        return original(self, timeout)

    threading.Condition.wait = wait


def _import_lazy_modules() -> None:
    """Imports all text codecs, and whatever the functions of the loaded standard modules would import when called."""
    codecs = (name.removesuffix(".py") for name in os.listdir(encodings.__path__[0]) if not name.startswith("_"))
    pending = _IMPORTED_BY_C | {f"encodings.{name}" for name in codecs}
    tried: set[str] = set()
    scanned: set[FunctionType] = set()
    while pending:
        for name in sorted(pending):
            # Some modules work only on other platforms, and `from module import name` need not name a module.
            with contextlib.suppress(Exception):
                importlib.import_module(name)
        tried |= pending
        functions = {value for value in gc.get_objects() if type(value) is FunctionType} - scanned
        scanned |= functions
        pending = {
            name
            for function in functions
            if function.__code__.co_filename.startswith((_LIBRARY, "<frozen"))
            and _is_usable(function.__globals__.get("__name__") or "")
            and not function.__name__.lstrip("_").startswith(("main", "test"))
            for name in _imports(function.__code__, function.__globals__.get("__package__") or "")
            if _is_usable(name) and name not in tried
        }


def _is_usable(module: str) -> bool:
    parts = module.split(".")
    return parts[0] in sys.stdlib_module_names and _UNUSABLE.isdisjoint((parts[0], ".".join(parts[:2])))


def _imports(code: CodeType, package: str) -> Iterator[str]:
    """Yields the absolute names in the import statements of a function and its nested functions."""
    if dis.opmap["IMPORT_NAME"] in code.co_code[::2]:
        steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
        for level, members, step in zip(steps, steps[1:], steps[2:], strict=False):
            if step.opname == "IMPORT_NAME":
                parent = package.rsplit(".", level.argval - 1)[0] if level.argval else ""
                module = f"{parent}.{step.argval}".strip(".")
                yield module
                yield from (f"{module}.{member}" for member in members.argval or ())
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _imports(constant, package)


def _trap(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    """Logs an uncaught exception and traps, before componentize-py can add the message of its own Rust panic."""
    try:
        print("\n".join(_format(error, TRACEBACK_CAUSES_MAX)), file=sys.stderr, flush=True)
    finally:
        os.abort()


def _format(error: BaseException, causes_max: int) -> Iterator[str]:
    """Omits the SDK's frames, and source text, because the traceback is also sent to the client."""
    cause = error.__cause__ if error.__suppress_context__ else error.__context__
    if cause is not None and causes_max:
        yield from _format(cause, causes_max - 1)
        yield "The exception above led to the following exception:"
    frames = [
        (frame.f_code, line)
        for frame, line in traceback.walk_tb(error.__traceback__)
        if not frame.f_code.co_filename.startswith((f"{_PLUGIN}quorate/", f"{_PLUGIN}quorate_"))
    ]
    if frames:
        yield "Traceback (most recent call last):"
    half = TRACEBACK_FRAMES_MAX // 2
    for index, (code, line) in enumerate(frames):
        if index < half or index >= len(frames) - half:
            yield f'  File "{code.co_filename.removeprefix(_PLUGIN)}", line {line}, in {code.co_name}'
        elif index == half:
            yield f"  [{len(frames) - 2 * half} more frames]"
    yield from islice(_messages(error), 1 + 2 * TRACEBACK_MEMBERS_MAX)


def _messages(error: BaseException) -> Iterator[str]:
    """Yields an exception's message and notes, and those of its members if it is a group."""
    yield f"{type(error).__name__}: {error}".removesuffix(": ")
    yield from getattr(error, "__notes__", ())
    for member in error.exceptions if isinstance(error, BaseExceptionGroup) else ():
        yield from (f"  {line}" for line in _messages(member))
