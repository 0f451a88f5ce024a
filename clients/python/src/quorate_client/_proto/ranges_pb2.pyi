from . import quorate_pb2 as _quorate_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Partitioning(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PARTITIONING_UNSPECIFIED: _ClassVar[Partitioning]
    PARTITIONING_ORDERED: _ClassVar[Partitioning]
    PARTITIONING_HASHED: _ClassVar[Partitioning]
PARTITIONING_UNSPECIFIED: Partitioning
PARTITIONING_ORDERED: Partitioning
PARTITIONING_HASHED: Partitioning

class Bounds(_message.Message):
    __slots__ = ("start", "end")
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    start: bytes
    end: bytes
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ...) -> None: ...

class ShardingPolicy(_message.Message):
    __slots__ = ("fixed", "split_bytes", "split_millicores", "split_after_ms", "merge_after_ms")
    FIXED_FIELD_NUMBER: _ClassVar[int]
    SPLIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    SPLIT_MILLICORES_FIELD_NUMBER: _ClassVar[int]
    SPLIT_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    MERGE_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    fixed: bool
    split_bytes: int
    split_millicores: int
    split_after_ms: int
    merge_after_ms: int
    def __init__(self, fixed: _Optional[bool] = ..., split_bytes: _Optional[int] = ..., split_millicores: _Optional[int] = ..., split_after_ms: _Optional[int] = ..., merge_after_ms: _Optional[int] = ...) -> None: ...

class ShardingOptions(_message.Message):
    __slots__ = ("partitioning", "split_at", "ranges", "policy")
    PARTITIONING_FIELD_NUMBER: _ClassVar[int]
    SPLIT_AT_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    partitioning: Partitioning
    split_at: _containers.RepeatedScalarFieldContainer[bytes]
    ranges: int
    policy: ShardingPolicy
    def __init__(self, partitioning: _Optional[_Union[Partitioning, str]] = ..., split_at: _Optional[_Iterable[bytes]] = ..., ranges: _Optional[int] = ..., policy: _Optional[_Union[ShardingPolicy, _Mapping]] = ...) -> None: ...

class Sharding(_message.Message):
    __slots__ = ("partitioning", "policy", "ranges", "reshardings")
    PARTITIONING_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    RESHARDINGS_FIELD_NUMBER: _ClassVar[int]
    partitioning: Partitioning
    policy: ShardingPolicy
    ranges: int
    reshardings: int
    def __init__(self, partitioning: _Optional[_Union[Partitioning, str]] = ..., policy: _Optional[_Union[ShardingPolicy, _Mapping]] = ..., ranges: _Optional[int] = ..., reshardings: _Optional[int] = ...) -> None: ...

class Range(_message.Message):
    __slots__ = ("name", "id", "bounds", "generation", "leader_node", "leader_address", "nodes", "size_bytes", "millicores", "manual", "plugin", "waits_for")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    BOUNDS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    LEADER_NODE_FIELD_NUMBER: _ClassVar[int]
    LEADER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MILLICORES_FIELD_NUMBER: _ClassVar[int]
    MANUAL_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    name: str
    id: int
    bounds: Bounds
    generation: int
    leader_node: int
    leader_address: str
    nodes: _containers.RepeatedScalarFieldContainer[int]
    size_bytes: int
    millicores: int
    manual: bool
    plugin: str
    waits_for: str
    def __init__(self, name: _Optional[str] = ..., id: _Optional[int] = ..., bounds: _Optional[_Union[Bounds, _Mapping]] = ..., generation: _Optional[int] = ..., leader_node: _Optional[int] = ..., leader_address: _Optional[str] = ..., nodes: _Optional[_Iterable[int]] = ..., size_bytes: _Optional[int] = ..., millicores: _Optional[int] = ..., manual: _Optional[bool] = ..., plugin: _Optional[str] = ..., waits_for: _Optional[str] = ...) -> None: ...

class Resharding(_message.Message):
    __slots__ = ("number", "source", "target", "merge", "border", "stopping", "started_ms", "moved_bytes", "waits_for")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    MERGE_FIELD_NUMBER: _ClassVar[int]
    BORDER_FIELD_NUMBER: _ClassVar[int]
    STOPPING_FIELD_NUMBER: _ClassVar[int]
    STARTED_MS_FIELD_NUMBER: _ClassVar[int]
    MOVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    number: int
    source: str
    target: str
    merge: bool
    border: bytes
    stopping: bool
    started_ms: int
    moved_bytes: int
    waits_for: str
    def __init__(self, number: _Optional[int] = ..., source: _Optional[str] = ..., target: _Optional[str] = ..., merge: _Optional[bool] = ..., border: _Optional[bytes] = ..., stopping: _Optional[bool] = ..., started_ms: _Optional[int] = ..., moved_bytes: _Optional[int] = ..., waits_for: _Optional[str] = ...) -> None: ...

class FinishedResharding(_message.Message):
    __slots__ = ("resharding", "ended_ms", "reason", "failure")
    RESHARDING_FIELD_NUMBER: _ClassVar[int]
    ENDED_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    resharding: Resharding
    ended_ms: int
    reason: str
    failure: str
    def __init__(self, resharding: _Optional[_Union[Resharding, _Mapping]] = ..., ended_ms: _Optional[int] = ..., reason: _Optional[str] = ..., failure: _Optional[str] = ...) -> None: ...

class ListRangesRequest(_message.Message):
    __slots__ = ("name", "page_size", "page_token", "statistics", "route")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    STATISTICS_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    name: str
    page_size: int
    page_token: str
    statistics: bool
    route: _quorate_pb2.Route
    def __init__(self, name: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., statistics: _Optional[bool] = ..., route: _Optional[_Union[_quorate_pb2.Route, _Mapping]] = ...) -> None: ...

class ListRangesResponse(_message.Message):
    __slots__ = ("sharding", "ranges", "reshardings", "next_page_token", "finished", "map_version")
    SHARDING_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    RESHARDINGS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    MAP_VERSION_FIELD_NUMBER: _ClassVar[int]
    sharding: Sharding
    ranges: _containers.RepeatedCompositeFieldContainer[Range]
    reshardings: _containers.RepeatedCompositeFieldContainer[Resharding]
    next_page_token: str
    finished: _containers.RepeatedCompositeFieldContainer[FinishedResharding]
    map_version: int
    def __init__(self, sharding: _Optional[_Union[Sharding, _Mapping]] = ..., ranges: _Optional[_Iterable[_Union[Range, _Mapping]]] = ..., reshardings: _Optional[_Iterable[_Union[Resharding, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., finished: _Optional[_Iterable[_Union[FinishedResharding, _Mapping]]] = ..., map_version: _Optional[int] = ...) -> None: ...

class ShardGroupRequest(_message.Message):
    __slots__ = ("name", "policy")
    NAME_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    name: str
    policy: ShardingPolicy
    def __init__(self, name: _Optional[str] = ..., policy: _Optional[_Union[ShardingPolicy, _Mapping]] = ...) -> None: ...

class ShardGroupResponse(_message.Message):
    __slots__ = ("sharding",)
    SHARDING_FIELD_NUMBER: _ClassVar[int]
    sharding: Sharding
    def __init__(self, sharding: _Optional[_Union[Sharding, _Mapping]] = ...) -> None: ...

class SplitRangeRequest(_message.Message):
    __slots__ = ("name", "at")
    NAME_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    name: str
    at: bytes
    def __init__(self, name: _Optional[str] = ..., at: _Optional[bytes] = ...) -> None: ...

class SplitRangeResponse(_message.Message):
    __slots__ = ("resharding",)
    RESHARDING_FIELD_NUMBER: _ClassVar[int]
    resharding: Resharding
    def __init__(self, resharding: _Optional[_Union[Resharding, _Mapping]] = ...) -> None: ...

class MergeRangesRequest(_message.Message):
    __slots__ = ("name", "at")
    NAME_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    name: str
    at: bytes
    def __init__(self, name: _Optional[str] = ..., at: _Optional[bytes] = ...) -> None: ...

class MergeRangesResponse(_message.Message):
    __slots__ = ("resharding",)
    RESHARDING_FIELD_NUMBER: _ClassVar[int]
    resharding: Resharding
    def __init__(self, resharding: _Optional[_Union[Resharding, _Mapping]] = ...) -> None: ...

class StopReshardingRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class StopReshardingResponse(_message.Message):
    __slots__ = ("reshardings",)
    RESHARDINGS_FIELD_NUMBER: _ClassVar[int]
    reshardings: _containers.RepeatedCompositeFieldContainer[Resharding]
    def __init__(self, reshardings: _Optional[_Iterable[_Union[Resharding, _Mapping]]] = ...) -> None: ...

class ReplaceRangeRequest(_message.Message):
    __slots__ = ("name", "accept_loss")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_LOSS_FIELD_NUMBER: _ClassVar[int]
    name: str
    accept_loss: bool
    def __init__(self, name: _Optional[str] = ..., accept_loss: _Optional[bool] = ...) -> None: ...

class ReplaceRangeResponse(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...
