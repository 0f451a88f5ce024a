from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MachineKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MACHINE_KIND_UNSPECIFIED: _ClassVar[MachineKind]
    MACHINE_KIND_MEMORY: _ClassVar[MachineKind]
    MACHINE_KIND_STORE: _ClassVar[MachineKind]

class CheckpointMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHECKPOINT_MODE_UNSPECIFIED: _ClassVar[CheckpointMode]
    CHECKPOINT_MODE_INLINE: _ClassVar[CheckpointMode]
    CHECKPOINT_MODE_BACKGROUND: _ClassVar[CheckpointMode]

class TrapKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TRAP_KIND_UNSPECIFIED: _ClassVar[TrapKind]
    TRAP_KIND_OUT_OF_FUEL: _ClassVar[TrapKind]
    TRAP_KIND_OUT_OF_MEMORY: _ClassVar[TrapKind]
    TRAP_KIND_STACK_OVERFLOW: _ClassVar[TrapKind]
    TRAP_KIND_LIMIT_EXCEEDED: _ClassVar[TrapKind]
    TRAP_KIND_NOT_ALLOWED: _ClassVar[TrapKind]
    TRAP_KIND_INSTRUCTION: _ClassVar[TrapKind]
    TRAP_KIND_WATCHDOG: _ClassVar[TrapKind]
    TRAP_KIND_ENTRY_FULL: _ClassVar[TrapKind]
MACHINE_KIND_UNSPECIFIED: MachineKind
MACHINE_KIND_MEMORY: MachineKind
MACHINE_KIND_STORE: MachineKind
CHECKPOINT_MODE_UNSPECIFIED: CheckpointMode
CHECKPOINT_MODE_INLINE: CheckpointMode
CHECKPOINT_MODE_BACKGROUND: CheckpointMode
TRAP_KIND_UNSPECIFIED: TrapKind
TRAP_KIND_OUT_OF_FUEL: TrapKind
TRAP_KIND_OUT_OF_MEMORY: TrapKind
TRAP_KIND_STACK_OVERFLOW: TrapKind
TRAP_KIND_LIMIT_EXCEEDED: TrapKind
TRAP_KIND_NOT_ALLOWED: TrapKind
TRAP_KIND_INSTRUCTION: TrapKind
TRAP_KIND_WATCHDOG: TrapKind
TRAP_KIND_ENTRY_FULL: TrapKind

class Route(_message.Message):
    __slots__ = ("key", "before")
    KEY_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    before: bool
    def __init__(self, key: _Optional[bytes] = ..., before: _Optional[bool] = ...) -> None: ...

class Position(_message.Message):
    __slots__ = ("index", "ordinal", "time_ms")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    ORDINAL_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    index: int
    ordinal: int
    time_ms: int
    def __init__(self, index: _Optional[int] = ..., ordinal: _Optional[int] = ..., time_ms: _Optional[int] = ...) -> None: ...

class Outcome(_message.Message):
    __slots__ = ("reply", "rejection", "trapped", "fuel")
    REPLY_FIELD_NUMBER: _ClassVar[int]
    REJECTION_FIELD_NUMBER: _ClassVar[int]
    TRAPPED_FIELD_NUMBER: _ClassVar[int]
    FUEL_FIELD_NUMBER: _ClassVar[int]
    reply: bytes
    rejection: bytes
    trapped: Trapped
    fuel: int
    def __init__(self, reply: _Optional[bytes] = ..., rejection: _Optional[bytes] = ..., trapped: _Optional[_Union[Trapped, _Mapping]] = ..., fuel: _Optional[int] = ...) -> None: ...

class Trapped(_message.Message):
    __slots__ = ("kind", "message")
    KIND_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    kind: TrapKind
    message: str
    def __init__(self, kind: _Optional[_Union[TrapKind, str]] = ..., message: _Optional[str] = ...) -> None: ...
