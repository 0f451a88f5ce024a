"""Support for gevent, whose monkey patching turns threads into greenlets.

Two threads must stay native. gRPC's poller blocks in C code, which would stop every greenlet. The event loop
would appear to be running in every greenlet, and Django refuses database access there.
"""

import asyncio
import functools
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import grpc


def is_active() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


class _NativeThread:
    """Replaces `threading.Thread` for a daemon thread that is never joined."""

    def __init__(self, target: Callable[[], object], **_: object) -> None:
        self._target = target

    def start(self) -> None:
        sys.modules["gevent.monkey"].get_original("_thread", "start_new_thread")(self._target, ())


class _GreenletExecutor(ThreadPoolExecutor):
    """Runs each call in a new greenlet.

    At exit, the main thread joins a pool's workers, which can hang for another thread's greenlets.
    """

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()

        def run() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(fn(*args, **kwargs))
                except BaseException as error:
                    future.set_exception(error)

        sys.modules["gevent"].spawn(run)
        return future


def start_event_loop() -> asyncio.AbstractEventLoop:
    created: Future[asyncio.AbstractEventLoop] = Future()

    def run() -> None:
        # The loop's patched selector works only in the thread that creates it.
        loop = asyncio.new_event_loop()
        loop.set_default_executor(_GreenletExecutor())
        created.set_result(loop)
        loop.run_forever()

    # The first hub imports modules. Two threads that create theirs at once deadlock on the import lock.
    sys.modules["gevent"].get_hub()
    _NativeThread(run).start()
    wait(created)
    return created.result()


@functools.cache
def _start_native_poller() -> None:
    # gRPC has no hook for this. The poller is never released, so gRPC does not start another one.
    core = sys.modules["grpc._cython.cygrpc"]
    vars(core)["threading"] = SimpleNamespace(**{**vars(threading), "Thread": _NativeThread})
    try:
        vars(grpc.aio)["init_grpc_aio"]()
    finally:
        vars(core)["threading"] = threading


def start_grpc() -> None:
    """Call this on the event loop, before creating a channel."""
    if is_active():
        _start_native_poller()


def wait(future: Future[Any]) -> None:
    """Lets other greenlets run until another thread completes `future`."""
    loop = sys.modules["gevent"].get_hub().loop
    done = sys.modules["gevent.event"].Event()
    future.add_done_callback(lambda _: loop.run_callback_threadsafe(done.set))
    # Without an active watcher, gevent would conclude that this wait can never end.
    with loop.async_() as watcher:
        watcher.start(lambda: None)
        done.wait()
