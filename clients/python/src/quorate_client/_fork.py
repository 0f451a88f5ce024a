"""Detects a fork after gRPC has started. The child lacks gRPC's threads, so its calls would abort."""

import os

_started = False
# Whether this process was forked from one that had made a call.
inherited = False


def enter() -> None:
    """Records that this process uses gRPC, or raises `RuntimeError` if it cannot."""
    global _started
    if inherited:
        raise RuntimeError(
            "this process was forked after a Quorate client had made a call, and gRPC does not survive a "
            "fork; make the first call after forking, or use the 'spawn' or 'forkserver' start method"
        )
    _started = True


def _after_fork() -> None:
    global inherited
    inherited = _started


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
