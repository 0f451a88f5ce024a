from . import quorate_pb2 as _quorate_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Consistency(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONSISTENCY_UNSPECIFIED: _ClassVar[Consistency]
    CONSISTENCY_LINEARIZABLE: _ClassVar[Consistency]
    CONSISTENCY_LOCAL: _ClassVar[Consistency]
    CONSISTENCY_LEASE: _ClassVar[Consistency]
    CONSISTENCY_BOUNDED: _ClassVar[Consistency]
CONSISTENCY_UNSPECIFIED: Consistency
CONSISTENCY_LINEARIZABLE: Consistency
CONSISTENCY_LOCAL: Consistency
CONSISTENCY_LEASE: Consistency
CONSISTENCY_BOUNDED: Consistency

class SubmitRequest(_message.Message):
    __slots__ = ("group", "command", "ticket", "idempotency_key", "route")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEY_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    group: str
    command: bytes
    ticket: Ticket
    idempotency_key: str
    route: _quorate_pb2.Route
    def __init__(self, group: _Optional[str] = ..., command: _Optional[bytes] = ..., ticket: _Optional[_Union[Ticket, _Mapping]] = ..., idempotency_key: _Optional[str] = ..., route: _Optional[_Union[_quorate_pb2.Route, _Mapping]] = ...) -> None: ...

class Ticket(_message.Message):
    __slots__ = ("session", "sequence", "answered_below")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    ANSWERED_BELOW_FIELD_NUMBER: _ClassVar[int]
    session: SessionId
    sequence: int
    answered_below: int
    def __init__(self, session: _Optional[_Union[SessionId, _Mapping]] = ..., sequence: _Optional[int] = ..., answered_below: _Optional[int] = ...) -> None: ...

class SessionId(_message.Message):
    __slots__ = ("term", "number")
    TERM_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    term: int
    number: int
    def __init__(self, term: _Optional[int] = ..., number: _Optional[int] = ...) -> None: ...

class OpenSessionRequest(_message.Message):
    __slots__ = ("group", "timeout_ms")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    group: str
    timeout_ms: int
    def __init__(self, group: _Optional[str] = ..., timeout_ms: _Optional[int] = ...) -> None: ...

class OpenSessionResponse(_message.Message):
    __slots__ = ("session", "timeout_ms", "commands_max")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    COMMANDS_MAX_FIELD_NUMBER: _ClassVar[int]
    session: SessionId
    timeout_ms: int
    commands_max: int
    def __init__(self, session: _Optional[_Union[SessionId, _Mapping]] = ..., timeout_ms: _Optional[int] = ..., commands_max: _Optional[int] = ...) -> None: ...

class KeepSessionRequest(_message.Message):
    __slots__ = ("group", "session", "answered_below")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    ANSWERED_BELOW_FIELD_NUMBER: _ClassVar[int]
    group: str
    session: SessionId
    answered_below: int
    def __init__(self, group: _Optional[str] = ..., session: _Optional[_Union[SessionId, _Mapping]] = ..., answered_below: _Optional[int] = ...) -> None: ...

class KeepSessionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CloseSessionRequest(_message.Message):
    __slots__ = ("group", "session")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    group: str
    session: SessionId
    def __init__(self, group: _Optional[str] = ..., session: _Optional[_Union[SessionId, _Mapping]] = ...) -> None: ...

class CloseSessionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SubmitResponse(_message.Message):
    __slots__ = ("position", "outcome", "repeated")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    REPEATED_FIELD_NUMBER: _ClassVar[int]
    position: _quorate_pb2.Position
    outcome: _quorate_pb2.Outcome
    repeated: bool
    def __init__(self, position: _Optional[_Union[_quorate_pb2.Position, _Mapping]] = ..., outcome: _Optional[_Union[_quorate_pb2.Outcome, _Mapping]] = ..., repeated: _Optional[bool] = ...) -> None: ...

class SubmitStreamRequest(_message.Message):
    __slots__ = ("group", "sequence", "command", "ticket", "timeout_ms", "idempotency_key", "route")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEY_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    group: str
    sequence: int
    command: bytes
    ticket: Ticket
    timeout_ms: int
    idempotency_key: str
    route: _quorate_pb2.Route
    def __init__(self, group: _Optional[str] = ..., sequence: _Optional[int] = ..., command: _Optional[bytes] = ..., ticket: _Optional[_Union[Ticket, _Mapping]] = ..., timeout_ms: _Optional[int] = ..., idempotency_key: _Optional[str] = ..., route: _Optional[_Union[_quorate_pb2.Route, _Mapping]] = ...) -> None: ...

class SubmitStreamResponse(_message.Message):
    __slots__ = ("sequence", "applied", "failure")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    applied: SubmitResponse
    failure: Failure
    def __init__(self, sequence: _Optional[int] = ..., applied: _Optional[_Union[SubmitResponse, _Mapping]] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ...) -> None: ...

class BatchRequest(_message.Message):
    __slots__ = ("groups", "commands", "queries")
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    COMMANDS_FIELD_NUMBER: _ClassVar[int]
    QUERIES_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[NumberedGroup]
    commands: _containers.RepeatedCompositeFieldContainer[BatchedCommand]
    queries: _containers.RepeatedCompositeFieldContainer[BatchedQuery]
    def __init__(self, groups: _Optional[_Iterable[_Union[NumberedGroup, _Mapping]]] = ..., commands: _Optional[_Iterable[_Union[BatchedCommand, _Mapping]]] = ..., queries: _Optional[_Iterable[_Union[BatchedQuery, _Mapping]]] = ...) -> None: ...

class NumberedGroup(_message.Message):
    __slots__ = ("number", "name")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    number: int
    name: str
    def __init__(self, number: _Optional[int] = ..., name: _Optional[str] = ...) -> None: ...

class BatchedCommand(_message.Message):
    __slots__ = ("sequence", "group", "command", "ticket", "timeout_ms", "traceparent", "tracestate", "idempotency_key", "route")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    TRACESTATE_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEY_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    group: int
    command: bytes
    ticket: Ticket
    timeout_ms: int
    traceparent: str
    tracestate: str
    idempotency_key: str
    route: _quorate_pb2.Route
    def __init__(self, sequence: _Optional[int] = ..., group: _Optional[int] = ..., command: _Optional[bytes] = ..., ticket: _Optional[_Union[Ticket, _Mapping]] = ..., timeout_ms: _Optional[int] = ..., traceparent: _Optional[str] = ..., tracestate: _Optional[str] = ..., idempotency_key: _Optional[str] = ..., route: _Optional[_Union[_quorate_pb2.Route, _Mapping]] = ...) -> None: ...

class BatchedQuery(_message.Message):
    __slots__ = ("sequence", "group", "request", "consistency", "max_staleness_ms", "timeout_ms", "traceparent", "tracestate", "route")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_MS_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    TRACESTATE_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    group: int
    request: bytes
    consistency: Consistency
    max_staleness_ms: int
    timeout_ms: int
    traceparent: str
    tracestate: str
    route: _quorate_pb2.Route
    def __init__(self, sequence: _Optional[int] = ..., group: _Optional[int] = ..., request: _Optional[bytes] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., max_staleness_ms: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., traceparent: _Optional[str] = ..., tracestate: _Optional[str] = ..., route: _Optional[_Union[_quorate_pb2.Route, _Mapping]] = ...) -> None: ...

class BatchResponse(_message.Message):
    __slots__ = ("answers",)
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    answers: _containers.RepeatedCompositeFieldContainer[BatchedAnswer]
    def __init__(self, answers: _Optional[_Iterable[_Union[BatchedAnswer, _Mapping]]] = ...) -> None: ...

class BatchedAnswer(_message.Message):
    __slots__ = ("sequence", "applied", "queried", "failure")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    QUERIED_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    applied: SubmitResponse
    queried: QueryResponse
    failure: Failure
    def __init__(self, sequence: _Optional[int] = ..., applied: _Optional[_Union[SubmitResponse, _Mapping]] = ..., queried: _Optional[_Union[QueryResponse, _Mapping]] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ...) -> None: ...

class Failure(_message.Message):
    __slots__ = ("code", "message", "reason", "metadata")
    class MetadataEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    code: int
    message: str
    reason: str
    metadata: _containers.ScalarMap[str, str]
    def __init__(self, code: _Optional[int] = ..., message: _Optional[str] = ..., reason: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...

class QueryRequest(_message.Message):
    __slots__ = ("group", "request", "consistency", "max_staleness_ms", "route")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_MS_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    group: str
    request: bytes
    consistency: Consistency
    max_staleness_ms: int
    route: _quorate_pb2.Route
    def __init__(self, group: _Optional[str] = ..., request: _Optional[bytes] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., max_staleness_ms: _Optional[int] = ..., route: _Optional[_Union[_quorate_pb2.Route, _Mapping]] = ...) -> None: ...

class QueryResponse(_message.Message):
    __slots__ = ("applied", "outcome", "range")
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RANGE_FIELD_NUMBER: _ClassVar[int]
    applied: int
    outcome: _quorate_pb2.Outcome
    range: int
    def __init__(self, applied: _Optional[int] = ..., outcome: _Optional[_Union[_quorate_pb2.Outcome, _Mapping]] = ..., range: _Optional[int] = ...) -> None: ...

class LiveQueryRequest(_message.Message):
    __slots__ = ("group", "request", "route")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    group: str
    request: bytes
    route: _quorate_pb2.Route
    def __init__(self, group: _Optional[str] = ..., request: _Optional[bytes] = ..., route: _Optional[_Union[_quorate_pb2.Route, _Mapping]] = ...) -> None: ...

class LiveQueryResponse(_message.Message):
    __slots__ = ("answer", "keep_alive_ms")
    ANSWER_FIELD_NUMBER: _ClassVar[int]
    KEEP_ALIVE_MS_FIELD_NUMBER: _ClassVar[int]
    answer: QueryResponse
    keep_alive_ms: int
    def __init__(self, answer: _Optional[_Union[QueryResponse, _Mapping]] = ..., keep_alive_ms: _Optional[int] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ("group", "topics", "after", "after_index", "from_oldest", "consumer", "progress", "key")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    AFTER_INDEX_FIELD_NUMBER: _ClassVar[int]
    FROM_OLDEST_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    group: str
    topics: _containers.RepeatedScalarFieldContainer[str]
    after: str
    after_index: int
    from_oldest: bool
    consumer: str
    progress: bool
    key: bytes
    def __init__(self, group: _Optional[str] = ..., topics: _Optional[_Iterable[str]] = ..., after: _Optional[str] = ..., after_index: _Optional[int] = ..., from_oldest: _Optional[bool] = ..., consumer: _Optional[str] = ..., progress: _Optional[bool] = ..., key: _Optional[bytes] = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ("started", "event", "missed", "progress")
    STARTED_FIELD_NUMBER: _ClassVar[int]
    EVENT_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    started: WatchStarted
    event: Event
    missed: EventsMissed
    progress: WatchProgress
    def __init__(self, started: _Optional[_Union[WatchStarted, _Mapping]] = ..., event: _Optional[_Union[Event, _Mapping]] = ..., missed: _Optional[_Union[EventsMissed, _Mapping]] = ..., progress: _Optional[_Union[WatchProgress, _Mapping]] = ...) -> None: ...

class WatchStarted(_message.Message):
    __slots__ = ("cursor", "retained")
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    RETAINED_FIELD_NUMBER: _ClassVar[int]
    cursor: str
    retained: bool
    def __init__(self, cursor: _Optional[str] = ..., retained: _Optional[bool] = ...) -> None: ...

class WatchProgress(_message.Message):
    __slots__ = ("cursor",)
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    cursor: str
    def __init__(self, cursor: _Optional[str] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ("position", "topic", "payload", "cursor", "range", "id", "key")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    RANGE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    position: _quorate_pb2.Position
    topic: str
    payload: bytes
    cursor: str
    range: int
    id: str
    key: bytes
    def __init__(self, position: _Optional[_Union[_quorate_pb2.Position, _Mapping]] = ..., topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., cursor: _Optional[str] = ..., range: _Optional[int] = ..., id: _Optional[str] = ..., key: _Optional[bytes] = ...) -> None: ...

class EventsMissed(_message.Message):
    __slots__ = ("count",)
    COUNT_FIELD_NUMBER: _ClassVar[int]
    count: int
    def __init__(self, count: _Optional[int] = ...) -> None: ...
