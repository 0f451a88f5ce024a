"""Defers the seeding of the module `random` until a plugin imports it.

After it has created the exports, componentize-py imports `random` and keeps its function `seed`. It calls that before
an instance's first call, which costs more than a small command. If the plugin has not imported the module, it gets a
`seed` that unloads the module instead. An import during a call then reaches `_Importer`, which seeds it.
"""

import importlib
import sys
from functools import partial
from importlib.machinery import ModuleSpec
from types import ModuleType

_MODULE = "random"


class _Importer:
    """The finder and the loader of the unloaded module."""

    def __init__(self, module: ModuleType) -> None:
        self._module, self._seed = module, module.seed

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name == _MODULE else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return self._module

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["seed"] = self._seed
        self._seed()


def defer_unless_loaded() -> None:
    """Call this after the toolchain has loaded the modules that the standard library needs."""
    if _MODULE not in sys.modules:
        module = importlib.import_module(_MODULE)
        sys.meta_path.insert(0, _Importer(module))
        vars(module)["seed"] = partial(sys.modules.pop, _MODULE)
