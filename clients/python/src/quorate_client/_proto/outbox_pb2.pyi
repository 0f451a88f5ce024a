from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetOutboxRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class GetOutboxResponse(_message.Message):
    __slots__ = ("ranges", "held_ranges", "backlogs", "omitted_backlogs", "missing", "resharding")
    RANGES_FIELD_NUMBER: _ClassVar[int]
    HELD_RANGES_FIELD_NUMBER: _ClassVar[int]
    BACKLOGS_FIELD_NUMBER: _ClassVar[int]
    OMITTED_BACKLOGS_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    RESHARDING_FIELD_NUMBER: _ClassVar[int]
    ranges: int
    held_ranges: int
    backlogs: _containers.RepeatedCompositeFieldContainer[MessageBacklog]
    omitted_backlogs: int
    missing: _containers.RepeatedCompositeFieldContainer[MissingRange]
    resharding: bool
    def __init__(self, ranges: _Optional[int] = ..., held_ranges: _Optional[int] = ..., backlogs: _Optional[_Iterable[_Union[MessageBacklog, _Mapping]]] = ..., omitted_backlogs: _Optional[int] = ..., missing: _Optional[_Iterable[_Union[MissingRange, _Mapping]]] = ..., resharding: _Optional[bool] = ...) -> None: ...

class MessageBacklog(_message.Message):
    __slots__ = ("destination", "messages", "bytes", "age_ms", "obstacle")
    DESTINATION_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    destination: str
    messages: int
    bytes: int
    age_ms: int
    obstacle: MessageObstacle
    def __init__(self, destination: _Optional[str] = ..., messages: _Optional[int] = ..., bytes: _Optional[int] = ..., age_ms: _Optional[int] = ..., obstacle: _Optional[_Union[MessageObstacle, _Mapping]] = ...) -> None: ...

class MessageObstacle(_message.Message):
    __slots__ = ("kind", "text", "remedy")
    KIND_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    kind: str
    text: str
    remedy: str
    def __init__(self, kind: _Optional[str] = ..., text: _Optional[str] = ..., remedy: _Optional[str] = ...) -> None: ...

class MissingRange(_message.Message):
    __slots__ = ("name", "message")
    NAME_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    name: str
    message: str
    def __init__(self, name: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class HoldOutboxRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class HoldOutboxResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReleaseOutboxRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class ReleaseOutboxResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DropMessagesRequest(_message.Message):
    __slots__ = ("name", "destination", "accept_loss")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESTINATION_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_LOSS_FIELD_NUMBER: _ClassVar[int]
    name: str
    destination: str
    accept_loss: bool
    def __init__(self, name: _Optional[str] = ..., destination: _Optional[str] = ..., accept_loss: _Optional[bool] = ...) -> None: ...

class DropMessagesResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
