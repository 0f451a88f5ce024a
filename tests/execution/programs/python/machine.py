"""The corpus program in Python. ../../README.md lists its commands."""

import math
import sys

from quorate.store import Rejection, StoreMachine

sys.setrecursionlimit(1_000_000)


def work(count):
    numbers = sorted(number * 7919 % 1009 for number in range(count))
    return f"{sum(map(math.sqrt, numbers)):.3f}"


def recurse(depth, store):
    if depth > 0:
        # Through the interpreter's C code: a direct call would use no WebAssembly stack.
        return next(map(recurse, [depth - 1], [store])) ^ depth
    if store is not None:
        store.get("missing")
    return 0


class Corpus(StoreMachine):
    def apply(self, context, store, command):
        verb, digits = command.decode().split(" ")
        number = int(digits)
        match verb:
            case "work":
                reply = work(number)
            case "recurse":
                reply = str(recurse(number, None))
            case "recurse-host":
                reply = str(recurse(number, store))
            case "allocate":
                reply = str(len(b"\x01" * number))
            case "trap":
                raise RuntimeError("as asked")
            case _:
                raise Rejection("unknown command")
        store.put(verb, reply)
        context.emit("done", reply)
        return reply

    def query(self, host, store, request):
        return store.get(request) or b""
