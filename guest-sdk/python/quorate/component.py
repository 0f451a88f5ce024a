"""Internal: adapts the machine in `machine.py` to the WIT interfaces. Plugins should not import this module."""

from enum import Enum
from typing import Any

# The bindings exist only during the build.
from componentize_py_types import Err  # type: ignore[import-not-found]

import machine as _source

from . import Callback, Context, Host, Rejection, _check_result, as_bytes
from ._host import read_stream, write_stream
from .messages import Answer, Outcome


def _machine_class() -> Any:
    found = [
        value
        for value in vars(_source).values()
        if isinstance(value, type)
        and value.__module__ == _source.__name__
        and (hasattr(value, "_applying") or hasattr(value, "_quorate_dispatcher"))
    ]
    if len(found) != 1:
        raise TypeError(f"machine.py defines {len(found)} machines; expected one")
    return found[0]


_class = _machine_class()
_is_typed = hasattr(_class, "_quorate_dispatcher")
_machine = _class._quorate_dispatcher() if _is_typed else _class()
if _is_typed:
    from .typed._machine import Dispatcher
    from .typed._warm_up import warm_up

    _dispatcher: Dispatcher = _machine
    warm_up()


class _RawMachine:
    def apply(self, index: int, ordinal: int, time_ms: int, command: bytes) -> bytes:
        try:
            return as_bytes(_machine.apply(Context(index, ordinal, time_ms), *_machine._applying(), command))
        except Rejection as rejection:
            raise Err(rejection.answer) from None

    def query(self, request: bytes) -> bytes:
        try:
            return as_bytes(_machine.query(Host(), *_machine._reading(), request))
        except Rejection as rejection:
            raise Err(rejection.answer) from None


class _TypedMachine:
    """Skips the raw context and store, which a typed method does not use."""

    def apply(self, index: int, ordinal: int, time_ms: int, command: bytes) -> bytes:
        try:
            return _dispatcher.run_command(index, ordinal, time_ms, command)
        except Rejection as rejection:
            raise Err(rejection.answer) from None

    def query(self, request: bytes) -> bytes:
        try:
            return _dispatcher.run_query(request)
        except Rejection as rejection:
            raise Err(rejection.answer) from None


Machine = _TypedMachine if _is_typed else _RawMachine


class Snapshot:
    def save(self) -> None:
        try:
            _machine._write()
        except Rejection as rejection:
            raise Err(rejection.answer.decode()) from None

    def load(self) -> None:
        try:
            _machine._read()
        except Rejection as rejection:
            raise Err(rejection.answer.decode()) from None


class Timers:
    def fired(self, index: int, ordinal: int, time_ms: int, id: int) -> None:
        try:
            _check_result(_machine.fired(Context(index, ordinal, time_ms), *_machine._applying(), id))
        except Rejection as rejection:
            raise Err(rejection.answer) from None


class Answers:
    def answered(
        self, index: int, ordinal: int, time_ms: int, origin: bytes, tag: bytes, outcome: Enum, payload: bytes
    ) -> None:
        answer = Answer(origin, tag, Outcome[outcome.name], payload)
        try:
            _check_result(_machine.answered(Context(index, ordinal, time_ms), *_machine._applying(), answer))
        except Rejection as rejection:
            raise Err(rejection.answer) from None


class Upgrade:
    def state_version(self) -> int:
        version: int = _machine.state_version
        return version

    def migrate(self, from_version: int) -> None:
        try:
            _machine._migrate(from_version)
        except Rejection as rejection:
            raise Err(rejection.answer.decode()) from None


class Resharding:
    def release(self, time_ms: int, floor: bytes, size: int) -> bytes:
        try:
            border, data = _machine.release(Context(0, 0, time_ms), *_machine._applying(), floor, size)
        except Rejection as rejection:
            raise Err(rejection.answer.decode()) from None
        write_stream(as_bytes(data))
        return as_bytes(border)

    def adopt(self, time_ms: int) -> None:
        try:
            _check_result(_machine.adopt(Context(0, 0, time_ms), *_machine._applying(), read_stream()))
        except Rejection as rejection:
            raise Err(rejection.answer.decode()) from None


class Lifecycle:
    def leader_start(self, term: int) -> None:
        _machine.leader_start(Callback(), *_machine._reading(), term)

    def leader_stop(self, term: int) -> None:
        _machine.leader_stop(Callback(), *_machine._reading(), term)

    def start_following(self, leader: int, term: int) -> None:
        _machine.start_following(Callback(), *_machine._reading(), leader, term)

    def stop_following(self, leader: int, term: int) -> None:
        _machine.stop_following(Callback(), *_machine._reading(), leader, term)

    def configuration_committed(self, index: int, voters: list[int], learners: list[int]) -> None:
        _machine.configuration_committed(Callback(), *_machine._reading(), index, voters, learners)

    def error(self, message: str) -> None:
        _machine.error(Callback(), *_machine._reading(), message)

    def shutdown(self) -> None:
        _machine.shutdown(Callback(), *_machine._reading())
