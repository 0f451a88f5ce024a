"""Saves the fuel of seeding the module `random` in a plugin that does not import it.

After it has created the exports, componentize-py imports `random` and keeps its function `seed`. It calls that before
an instance's first call, which costs more than a small command.
"""

import dis
import gc
import importlib
import sys
from functools import partial
from types import CodeType, FunctionType

_MODULE = "random"


def is_imported_late() -> bool:
    """Returns whether any function may import the module. Call this before the toolchain freezes the heap."""
    return any(_mentions(each.__code__) for each in gc.get_objects() if type(each) is FunctionType)


def _mentions(code: CodeType) -> bool:
    if _MODULE in code.co_names and any(
        step.opname == "IMPORT_NAME" and step.argval == _MODULE for step in dis.get_instructions(code)
    ):
        return True
    # A string may be the argument of `import_module`.
    return any(
        _mentions(each) if type(each) is CodeType else type(each) is str and each == _MODULE for each in code.co_consts
    )


def skip_unless_loaded() -> None:
    """Call this after the toolchain has loaded the modules that the standard library needs."""
    if _MODULE not in sys.modules:
        # Like any module that the build did not embed, it then cannot be imported. So nothing can use it unseeded.
        vars(importlib.import_module(_MODULE))["seed"] = partial(sys.modules.pop, _MODULE)
