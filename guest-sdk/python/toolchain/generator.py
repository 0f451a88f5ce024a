"""Seeds the functions of the module `random` from the host, in each call that uses them.

componentize-py would seed them once in each instance. That costs more than a small command, and a command's numbers
would depend on the commands that ran before it in the same instance.
"""

import random
from typing import Any


class Generator(random.Random):
    #: Whether a call has begun since the last number was drawn. The entry module sets it.
    is_stale = True
    #: Whether the plugin has chosen the state, which then outlasts the call.
    _is_chosen = False

    def _refresh(self) -> None:
        self.is_stale = False
        if not self._is_chosen:
            super().seed()

    def seed(self, a: Any = None, version: int = 2) -> None:
        self.is_stale, self._is_chosen = True, a is not None
        if a is not None:
            super().seed(a, version)

    def setstate(self, state: tuple[Any, ...]) -> None:
        super().setstate(state)
        self._is_chosen = True

    def getstate(self) -> tuple[Any, ...]:
        if self.is_stale:
            self._refresh()
        return super().getstate()

    def random(self) -> float:
        if self.is_stale:
            self._refresh()
        return super().random()

    def getrandbits(self, k: int, /) -> int:
        if self.is_stale:
            self._refresh()
        return super().getrandbits(k)

    def gauss(self, mu: float = 0.0, sigma: float = 1.0) -> float:
        # It would otherwise return a value that it has kept from an earlier call.
        if self.is_stale:
            self._refresh()
        return super().gauss(mu, sigma)


def install() -> Generator:
    """Call this before the plugin's modules import the functions by name."""
    generator = Generator()
    for name in random.__all__:
        if isinstance(getattr(getattr(random, name), "__self__", None), random.Random):
            setattr(random, name, getattr(generator, name))
    # Packages such as networkx draw from the module's hidden instance.
    vars(random)["_inst"] = generator
    return generator
