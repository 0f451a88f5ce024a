"""The base class of typed machines, and the store machine that dispatches requests to one."""

import inspect
from codecs import BOM_UTF8
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, ClassVar

from .. import _check_result, ranges
from .. import store as raw
from .._host import caller, claims, key_range
from ..messages import Answer
from . import _builds, _importing, _indexes, _json, _messages, _operations, _scheduler
from ._access import check_access
from ._codec import Definition, Schema, defining, documented
from ._context import Context, Migration, QueryContext, ScheduledContext
from ._declarations import (
    REJECTIONS,
    ROUTING_KEY_BYTES_MAX,
    Declaration,
    Forbidden,
    InvalidArguments,
    Method,
    Rejection,
    UnknownMethod,
    check_synchronous,
    encode_rejection,
    rejection_data,
)
from ._index_state import IndexSet
from ._indexes import INDEX_REJECTIONS, Index
from ._json import Mismatch
from ._keys import ROUTED, has_stray_keys, route_prefix
from ._table import Table

_CONTEXTS = {"commands": Context, "queries": QueryContext, "scheduled": ScheduledContext, "callbacks": ScheduledContext}
_KINDS = {"commands": "command", "queries": "query", "scheduled": "scheduled method", "callbacks": "callback"}


class Machine:
    """The base class of a typed plugin. Its tables, indexes and events are class attributes."""

    #: The version of the stored data. Increase it when existing rows need `migrate`.
    state_version: ClassVar[int] = 0

    def migrate(self, ctx: Migration) -> None:
        """Converts data of another state version. After an exception, the group keeps its plugin and its state."""
        raise raw.Rejection(
            f"cannot convert state version {ctx.from_version} to {self.state_version}; define `migrate`"
        )

    # Type checkers accept any attribute on a class that has this method.
    if not TYPE_CHECKING:

        def __setattr__(self, name, value):
            raise TypeError(
                f"`self.{name}` would not survive this call; use a Table, or a class attribute for a constant"
            )

    @classmethod
    def _quorate_dispatcher(cls) -> "Dispatcher":
        _messages.define_remotes()
        built_in = (UnknownMethod, Forbidden, InvalidArguments, *INDEX_REJECTIONS)
        return Dispatcher(cls, (each for each in REJECTIONS if each not in built_in))


class Dispatcher(raw.StoreMachine):
    """Runs a typed machine. The constructor raises `TypeError` for a mistake in the machine's definition."""

    def __init__(self, cls: type[Machine], rejections: Iterable[type[Rejection]] = ()) -> None:
        if type(cls.state_version) is not int or not 0 <= cls.state_version < 2**32:
            raise TypeError(f"{cls.__name__}.state_version must be an unsigned 32-bit integer")
        if Method.of(cls.migrate):
            raise TypeError('`migrate` is reserved for upgrades; rename the method, and pass name="migrate"')
        check_synchronous(cls.migrate)
        self.state_version = cls.state_version
        self._machine = cls()
        self._methods: dict[str, Method] = {}
        sections: dict[str, Schema] = {}
        tables: dict[Table[Any, Any], Schema] = {}

        def declare(section: str, name: str, description: Schema, taken: Iterable[str] = ()) -> None:
            if name in sections.setdefault(section, {}) or name in taken:
                raise TypeError(f"the name `{name}` is already in use")
            sections[section][name] = description

        for attribute, member in inspect.getmembers(cls):
            with defining(f"{cls.__name__}.{attribute}"):
                if isinstance(member, Declaration):
                    declare(member._section, member.name, description := member._define())
                    if isinstance(member, Table):
                        tables[member] = description
                elif method := Method.of(member):
                    check_synchronous(member)
                    section, description = method.section, method.define(member, _CONTEXTS[method.section])
                    if section == "callbacks":
                        section, description = "scheduled", description | {"callback": True}
                    declare(section, method.name, description, self._methods)
                    self._methods[method.name] = method
        self._by_head = {b'{"method":"%b"' % name.encode(): method for name, method in self._methods.items()}
        self._is_routed = any(method.routing_key or method.route_by_caller for method in self._methods.values())
        self._tables, self._indexes = list(tables), _define_indexes(cls, tables)
        self.bind_tables()
        if self._indexes.layouts:
            rejections = _with_index_rejections(rejections, self._indexes)
        for rejection in rejections:
            data = rejection_data(rejection)
            description = documented(rejection) | ({"data": data.schema} if data else {})
            with defining(rejection.__name__):
                declare("rejections", rejection.code, description, (UnknownMethod.code, InvalidArguments.code))
        # Derived now, so that rejecting a request does not pay for it.
        rejection_data(UnknownMethod)
        rejection_data(Forbidden)
        rejection_data(InvalidArguments)
        self._description = _json.dump(_link({"format": 1, "stateVersion": cls.state_version, **sections}))

    def bind_tables(self) -> None:
        """Gives each table this machine's indexes. In unit tests, machines with other indexes may share the table."""
        for table in self._tables:
            table._bind(self._indexes)

    def apply(self, context: raw.Context, store: raw.Store, command: bytes) -> bytes:
        return self.run_command(context.index, context.ordinal, context.time_ms, command)

    def query(self, host: raw.Host, store: raw.StoreView, request: bytes) -> bytes:
        return self.run_query(request)

    def run_command(self, index: int, ordinal: int, time_ms: int, command: bytes) -> bytes:
        return self._call("commands", Context("", index, ordinal, time_ms), command)

    def run_query(self, request: bytes) -> bytes:
        return self._call("queries", QueryContext(""), request)

    def fired(self, context: raw.Context, store: raw.Store, id: int) -> None:
        # Other timers can only be left over from an untyped version of the plugin.
        if id == _scheduler.DISPATCHER_TIMER:
            _scheduler.dispatch(context.time_ms)
        elif _scheduler.is_sweep(id):
            _scheduler.sweep(context.time_ms)
        elif id in _builds.TIMERS:
            if id != _builds.BUILD_TIMER:
                _scheduler.upgraded(context.time_ms)
            _builds.fired(self._indexes, context, id)
        elif id < _scheduler.SLOTS and (call := _scheduler.take(id)):
            route, name, attempt, request = call
            ctx = ScheduledContext(route, context.index, context.ordinal, context.time_ms, attempt)
            section = "scheduled"
            if request.startswith(_messages.ANSWER):
                section = "callbacks"
                request, ctx._answer = _messages.decode_answer(request)
            try:
                self._call(section, ctx, request)
            except raw.Rejection as rejection:
                ctx.warn(f"the scheduled call {name!r} was rejected and will be retried: {rejection.answer.decode()}")
                raise

    def answered(self, context: raw.Context, store: raw.Store, answer: Answer) -> None:
        stored = _messages.encode_answer(answer)
        _scheduler.schedule_answer(answer.origin.decode(), context.index, context.ordinal, context.time_ms, stored)

    def migrate(self, store: raw.Store, from_version: int) -> None:
        try:
            _check_result(self._machine.migrate(Migration("", from_version)))  # type: ignore[func-returns-value]
        except Rejection as rejection:
            raise raw.Rejection(str(rejection)) from rejection

    def release(self, context: raw.Context, store: raw.Store, floor: bytes, size: int) -> tuple[bytes, bytes]:
        if not self._is_routed:
            raise raw.Rejection("no method of the plugin has a routing key")
        if has_stray_keys():
            raise raw.Rejection("the store has untyped keys or rows of other ranges; remove them in a migration")
        border, pairs = ranges.release_pairs(store, [ROUTED], floor, size, _scheduler.released)
        return border, pairs + self._indexes.read().encode()

    def adopt(self, context: raw.Context, store: raw.Store, data: bytes) -> None:
        state = ranges.adopt_pairs(store, data, lambda key, value: _scheduler.adopted(key, value, context.time_ms))
        _builds.adopted(self._indexes, state, context.time_ms)

    def _call(self, section: str, ctx: QueryContext, request: bytes) -> bytes:
        try:
            return self._run(section, ctx, request)
        except Rejection as rejection:
            raise raw.Rejection(encode_rejection(rejection)) from rejection
        except _importing.DryRun:
            raise
        except raw.Rejection as rejection:
            raise TypeError("a typed method must raise a subclass of quorate.typed.Rejection") from rejection

    def _run(self, section: str, ctx: QueryContext, request: bytes) -> bytes:
        try:
            # The usual form of a request needs no parser if the arguments are flat.
            head, _, rest = request.partition(b',"args":')
            method = self._by_head.get(head)
            if method and method.section == section and (args := method.read_flat(rest)) is not None:
                check_access(method)
                record = args
            else:
                name, args = _parse_request(request)
                method = self._methods.get(name)
                if method is None or method.section != section:
                    if name == "$describe" and section == "queries":
                        return self._description
                    if name in _operations.METHODS and section == "commands" and isinstance(ctx, Context):
                        _operations.require_operator(name)
                        if name == "$import":
                            return _importing.run(self._tables, self._is_routed, ctx, args)
                        return _operations.run(name, args, ctx.time_ms)
                    raise self._unknown(section, name)
                check_access(method)
                record = method.args.decode(args)
            if self._is_routed and method.is_public:
                _route(ctx, method, args)
        except Mismatch as error:
            raise InvalidArguments(str(error), field=error.field) from None
        return method.run(self._machine, ctx, record)

    def _unknown(self, section: str, name: str) -> UnknownMethod:
        method = self._methods.get(name)
        if method is None:
            if claims() is not None:
                return UnknownMethod(f"unknown {_KINDS[section]} {name!r:.80}")
            known = ", ".join(other.name for other in self._methods.values() if other.section == section)
            return UnknownMethod(f"unknown {_KINDS[section]} {name!r:.80}; the plugin has {known or 'none'}")
        return UnknownMethod(f"{name!r} is a {_KINDS[method.section]}, not a {_KINDS[section]}")


def _define_indexes(cls: type[Machine], tables: dict[Table[Any, Any], Schema]) -> IndexSet:
    layouts = []
    for attribute, index in inspect.getmembers(cls, lambda member: isinstance(member, Index)):
        with defining(f"{cls.__name__}.{attribute}"):
            layouts.append(_indexes.define(index, tables))
    return IndexSet(layouts)


def _with_index_rejections(declared: Iterable[type[Rejection]], indexes: IndexSet) -> list[type[Rejection]]:
    rejections = list(declared)
    for rejection in rejections:
        if any(rejection.code == reserved.code for reserved in INDEX_REJECTIONS):
            raise TypeError(
                f"{rejection.__name__}: {indexes.layouts[0]} reserves the code {rejection.code}; rename the class, "
                'or pass code="..." after its base class'
            )
    return [*rejections, *INDEX_REJECTIONS]


def _route(ctx: QueryContext, method: Method, args: dict[str, Any]) -> None:
    """Scopes a call to its routing key. Refuses it if it was routed by another key, or sent to another range."""
    route = b""
    if field := method.routing_key:
        ctx.routing_key = args[field]
        route = ctx.routing_key.encode()
        if not 1 <= len(route) <= ROUTING_KEY_BYTES_MAX:
            raise Mismatch(f"expected 1 to {ROUTING_KEY_BYTES_MAX} bytes").within(field)
    elif method.route_by_caller:
        ctx.routing_key = caller().get().name
        route = ctx.routing_key.encode()
    shard = key_range()
    if shard.key() in (None, route) and ranges.owns(position := shard.position(route)):
        ctx._route = ctx.routing_key, route_prefix(position)
        return
    if field:
        raise Mismatch("send the request with this value as its routing key").within(field)
    if method.route_by_caller:
        raise Mismatch("send the request with the caller's routing key")
    raise Mismatch("send the request with the empty routing key")


def _parse_request(request: bytes) -> tuple[str, dict[str, Any]]:
    _json.check_nesting(request)
    envelope = _json.parse(request.removeprefix(BOM_UTF8))
    if isinstance(envelope, dict):
        name, args = envelope.pop("method", None), envelope.pop("args", None)
        if isinstance(name, str) and (args is None or isinstance(args, dict)) and not envelope:
            return name, args or {}
    raise Mismatch('expected a request of the form {"method": "NAME", "args": {...}}')


def _link(description: Schema) -> Schema:
    """Moves named types to `$defs`. Different types with the same name are numbered."""
    names: dict[Definition, str] = {}
    definitions: Schema = {}

    def link(value: Any) -> Any:
        if isinstance(value, Definition):
            if value not in names:
                name, number = value.name, 1
                while name in names.values():
                    number += 1
                    name = f"{value.name}{number}"
                names[value] = name
                definitions[name] = link(value.schema)
            return f"#/$defs/{names[value]}"
        if isinstance(value, dict):
            return {key: link(item) for key, item in value.items()}
        return [link(item) for item in value] if isinstance(value, list) else value

    return {**link(description), "$defs": definitions}
