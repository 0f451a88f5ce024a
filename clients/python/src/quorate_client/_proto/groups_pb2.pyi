from . import outbox_pb2 as _outbox_pb2
from . import quorate_pb2 as _quorate_pb2
from . import ranges_pb2 as _ranges_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RowProblemKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ROW_PROBLEM_KIND_UNSPECIFIED: _ClassVar[RowProblemKind]
    ROW_PROBLEM_KIND_MISFIT: _ClassVar[RowProblemKind]
    ROW_PROBLEM_KIND_LEFT_BEHIND: _ClassVar[RowProblemKind]
    ROW_PROBLEM_KIND_UNINDEXED: _ClassVar[RowProblemKind]
    ROW_PROBLEM_KIND_UNKNOWN_FIELD: _ClassVar[RowProblemKind]
    ROW_PROBLEM_KIND_ERASED_FIELD: _ClassVar[RowProblemKind]

class GroupPhase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    GROUP_PHASE_UNSPECIFIED: _ClassVar[GroupPhase]
    GROUP_PHASE_IMPORTING: _ClassVar[GroupPhase]
    GROUP_PHASE_DELETED: _ClassVar[GroupPhase]

class AlarmKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ALARM_KIND_UNSPECIFIED: _ClassVar[AlarmKind]
    ALARM_KIND_NO_SNAPSHOT: _ClassVar[AlarmKind]

class MemberRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MEMBER_ROLE_UNSPECIFIED: _ClassVar[MemberRole]
    MEMBER_ROLE_VOTER: _ClassVar[MemberRole]
    MEMBER_ROLE_LEARNER: _ClassVar[MemberRole]
    MEMBER_ROLE_WITNESS: _ClassVar[MemberRole]
    MEMBER_ROLE_WITNESS_LEARNER: _ClassVar[MemberRole]

class ReplicaState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REPLICA_STATE_UNSPECIFIED: _ClassVar[ReplicaState]
    REPLICA_STATE_STARTING: _ClassVar[ReplicaState]
    REPLICA_STATE_RUNNING: _ClassVar[ReplicaState]
    REPLICA_STATE_FAILED: _ClassVar[ReplicaState]

class ReplicaRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REPLICA_ROLE_UNSPECIFIED: _ClassVar[ReplicaRole]
    REPLICA_ROLE_LEADER: _ClassVar[ReplicaRole]
    REPLICA_ROLE_FOLLOWER: _ClassVar[ReplicaRole]
    REPLICA_ROLE_CANDIDATE: _ClassVar[ReplicaRole]
    REPLICA_ROLE_LEARNER: _ClassVar[ReplicaRole]
    REPLICA_ROLE_WITNESS: _ClassVar[ReplicaRole]
ROW_PROBLEM_KIND_UNSPECIFIED: RowProblemKind
ROW_PROBLEM_KIND_MISFIT: RowProblemKind
ROW_PROBLEM_KIND_LEFT_BEHIND: RowProblemKind
ROW_PROBLEM_KIND_UNINDEXED: RowProblemKind
ROW_PROBLEM_KIND_UNKNOWN_FIELD: RowProblemKind
ROW_PROBLEM_KIND_ERASED_FIELD: RowProblemKind
GROUP_PHASE_UNSPECIFIED: GroupPhase
GROUP_PHASE_IMPORTING: GroupPhase
GROUP_PHASE_DELETED: GroupPhase
ALARM_KIND_UNSPECIFIED: AlarmKind
ALARM_KIND_NO_SNAPSHOT: AlarmKind
MEMBER_ROLE_UNSPECIFIED: MemberRole
MEMBER_ROLE_VOTER: MemberRole
MEMBER_ROLE_LEARNER: MemberRole
MEMBER_ROLE_WITNESS: MemberRole
MEMBER_ROLE_WITNESS_LEARNER: MemberRole
REPLICA_STATE_UNSPECIFIED: ReplicaState
REPLICA_STATE_STARTING: ReplicaState
REPLICA_STATE_RUNNING: ReplicaState
REPLICA_STATE_FAILED: ReplicaState
REPLICA_ROLE_UNSPECIFIED: ReplicaRole
REPLICA_ROLE_LEADER: ReplicaRole
REPLICA_ROLE_FOLLOWER: ReplicaRole
REPLICA_ROLE_CANDIDATE: ReplicaRole
REPLICA_ROLE_LEARNER: ReplicaRole
REPLICA_ROLE_WITNESS: ReplicaRole

class CreateGroupRequest(_message.Message):
    __slots__ = ("name", "plugin", "replicas", "limits", "nodes", "witnesses", "witness_nodes", "checkpoints", "freeze_after_traps", "spread", "lead", "sharding")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    WITNESSES_FIELD_NUMBER: _ClassVar[int]
    WITNESS_NODES_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINTS_FIELD_NUMBER: _ClassVar[int]
    FREEZE_AFTER_TRAPS_FIELD_NUMBER: _ClassVar[int]
    SPREAD_FIELD_NUMBER: _ClassVar[int]
    LEAD_FIELD_NUMBER: _ClassVar[int]
    SHARDING_FIELD_NUMBER: _ClassVar[int]
    name: str
    plugin: str
    replicas: int
    limits: GroupLimits
    nodes: _containers.RepeatedScalarFieldContainer[int]
    witnesses: int
    witness_nodes: _containers.RepeatedScalarFieldContainer[int]
    checkpoints: _quorate_pb2.CheckpointMode
    freeze_after_traps: int
    spread: Spread
    lead: str
    sharding: _ranges_pb2.ShardingOptions
    def __init__(self, name: _Optional[str] = ..., plugin: _Optional[str] = ..., replicas: _Optional[int] = ..., limits: _Optional[_Union[GroupLimits, _Mapping]] = ..., nodes: _Optional[_Iterable[int]] = ..., witnesses: _Optional[int] = ..., witness_nodes: _Optional[_Iterable[int]] = ..., checkpoints: _Optional[_Union[_quorate_pb2.CheckpointMode, str]] = ..., freeze_after_traps: _Optional[int] = ..., spread: _Optional[_Union[Spread, _Mapping]] = ..., lead: _Optional[str] = ..., sharding: _Optional[_Union[_ranges_pb2.ShardingOptions, _Mapping]] = ...) -> None: ...

class CreateGroupResponse(_message.Message):
    __slots__ = ("group", "warnings")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    group: Group
    warnings: _containers.RepeatedCompositeFieldContainer[PlacementNote]
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ..., warnings: _Optional[_Iterable[_Union[PlacementNote, _Mapping]]] = ...) -> None: ...

class ListGroupsRequest(_message.Message):
    __slots__ = ("tenant", "page_size", "page_token", "include_detached", "expand_ranges")
    TENANT_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_DETACHED_FIELD_NUMBER: _ClassVar[int]
    EXPAND_RANGES_FIELD_NUMBER: _ClassVar[int]
    tenant: str
    page_size: int
    page_token: str
    include_detached: bool
    expand_ranges: bool
    def __init__(self, tenant: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., include_detached: _Optional[bool] = ..., expand_ranges: _Optional[bool] = ...) -> None: ...

class ListGroupsResponse(_message.Message):
    __slots__ = ("groups", "next_page_token")
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[Group]
    next_page_token: str
    def __init__(self, groups: _Optional[_Iterable[_Union[Group, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class DescribeGroupRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DescribeGroupResponse(_message.Message):
    __slots__ = ("group", "replica", "upgrades")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    UPGRADES_FIELD_NUMBER: _ClassVar[int]
    group: Group
    replica: ReplicaStatus
    upgrades: _containers.RepeatedCompositeFieldContainer[Upgrade]
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ..., replica: _Optional[_Union[ReplicaStatus, _Mapping]] = ..., upgrades: _Optional[_Iterable[_Union[Upgrade, _Mapping]]] = ...) -> None: ...

class Upgrade(_message.Message):
    __slots__ = ("number", "to", "digest", "rollback", "actor", "asked_ms", "prepared_nodes", "outcome", "settings")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    ROLLBACK_FIELD_NUMBER: _ClassVar[int]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    ASKED_MS_FIELD_NUMBER: _ClassVar[int]
    PREPARED_NODES_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    number: int
    to: str
    digest: bytes
    rollback: bool
    actor: str
    asked_ms: int
    prepared_nodes: _containers.RepeatedScalarFieldContainer[int]
    outcome: UpgradeOutcome
    settings: SettingsChange
    def __init__(self, number: _Optional[int] = ..., to: _Optional[str] = ..., digest: _Optional[bytes] = ..., rollback: _Optional[bool] = ..., actor: _Optional[str] = ..., asked_ms: _Optional[int] = ..., prepared_nodes: _Optional[_Iterable[int]] = ..., outcome: _Optional[_Union[UpgradeOutcome, _Mapping]] = ..., settings: _Optional[_Union[SettingsChange, _Mapping]] = ..., **kwargs) -> None: ...

class SettingsChange(_message.Message):
    __slots__ = ("execution", "limits")
    EXECUTION_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    execution: int
    limits: GroupLimits
    def __init__(self, execution: _Optional[int] = ..., limits: _Optional[_Union[GroupLimits, _Mapping]] = ...) -> None: ...

class ReconfigureGroupRequest(_message.Message):
    __slots__ = ("name", "execution", "limits")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EXECUTION_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    name: str
    execution: int
    limits: GroupLimits
    def __init__(self, name: _Optional[str] = ..., execution: _Optional[int] = ..., limits: _Optional[_Union[GroupLimits, _Mapping]] = ...) -> None: ...

class ReconfigureGroupResponse(_message.Message):
    __slots__ = ("group", "number")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    group: Group
    number: int
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ..., number: _Optional[int] = ...) -> None: ...

class UpgradeOutcome(_message.Message):
    __slots__ = ("index", "time_ms", "failure")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    index: int
    time_ms: int
    failure: str
    def __init__(self, index: _Optional[int] = ..., time_ms: _Optional[int] = ..., failure: _Optional[str] = ...) -> None: ...

class DeleteGroupRequest(_message.Message):
    __slots__ = ("name", "purge")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PURGE_FIELD_NUMBER: _ClassVar[int]
    name: str
    purge: bool
    def __init__(self, name: _Optional[str] = ..., purge: _Optional[bool] = ...) -> None: ...

class DeleteGroupResponse(_message.Message):
    __slots__ = ("id", "retained_until_ms")
    ID_FIELD_NUMBER: _ClassVar[int]
    RETAINED_UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    id: int
    retained_until_ms: int
    def __init__(self, id: _Optional[int] = ..., retained_until_ms: _Optional[int] = ...) -> None: ...

class UndeleteGroupRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class UndeleteGroupResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class DeleteRetentionRequest(_message.Message):
    __slots__ = ("retention_ms",)
    RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    retention_ms: int
    def __init__(self, retention_ms: _Optional[int] = ...) -> None: ...

class DeleteRetentionResponse(_message.Message):
    __slots__ = ("retention_ms",)
    RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    retention_ms: int
    def __init__(self, retention_ms: _Optional[int] = ...) -> None: ...

class SnapshotGroupRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class SnapshotGroupResponse(_message.Message):
    __slots__ = ("index", "size_bytes")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    index: int
    size_bytes: int
    def __init__(self, index: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class ChangeMembersRequest(_message.Message):
    __slots__ = ("name", "add_voters", "add_learners", "add_witnesses", "remove", "promote", "set")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ADD_VOTERS_FIELD_NUMBER: _ClassVar[int]
    ADD_LEARNERS_FIELD_NUMBER: _ClassVar[int]
    ADD_WITNESSES_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    PROMOTE_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    name: str
    add_voters: _containers.RepeatedScalarFieldContainer[int]
    add_learners: _containers.RepeatedScalarFieldContainer[int]
    add_witnesses: _containers.RepeatedScalarFieldContainer[int]
    remove: _containers.RepeatedScalarFieldContainer[int]
    promote: _containers.RepeatedScalarFieldContainer[int]
    set: MemberSet
    def __init__(self, name: _Optional[str] = ..., add_voters: _Optional[_Iterable[int]] = ..., add_learners: _Optional[_Iterable[int]] = ..., add_witnesses: _Optional[_Iterable[int]] = ..., remove: _Optional[_Iterable[int]] = ..., promote: _Optional[_Iterable[int]] = ..., set: _Optional[_Union[MemberSet, _Mapping]] = ...) -> None: ...

class MemberSet(_message.Message):
    __slots__ = ("voters", "learners", "witnesses")
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    LEARNERS_FIELD_NUMBER: _ClassVar[int]
    WITNESSES_FIELD_NUMBER: _ClassVar[int]
    voters: _containers.RepeatedScalarFieldContainer[int]
    learners: _containers.RepeatedScalarFieldContainer[int]
    witnesses: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, voters: _Optional[_Iterable[int]] = ..., learners: _Optional[_Iterable[int]] = ..., witnesses: _Optional[_Iterable[int]] = ...) -> None: ...

class ChangeMembersResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class TransferGroupRequest(_message.Message):
    __slots__ = ("name", "to_node")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_FIELD_NUMBER: _ClassVar[int]
    name: str
    to_node: int
    def __init__(self, name: _Optional[str] = ..., to_node: _Optional[int] = ...) -> None: ...

class TransferGroupResponse(_message.Message):
    __slots__ = ("from_node", "leader_node", "term")
    FROM_NODE_FIELD_NUMBER: _ClassVar[int]
    LEADER_NODE_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    from_node: int
    leader_node: int
    term: int
    def __init__(self, from_node: _Optional[int] = ..., leader_node: _Optional[int] = ..., term: _Optional[int] = ...) -> None: ...

class SetPriorityRequest(_message.Message):
    __slots__ = ("name", "node", "priority")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    name: str
    node: int
    priority: int
    def __init__(self, name: _Optional[str] = ..., node: _Optional[int] = ..., priority: _Optional[int] = ...) -> None: ...

class SetPriorityResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RecoverGroupRequest(_message.Message):
    __slots__ = ("name", "survivor_nodes", "accept_loss")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SURVIVOR_NODES_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_LOSS_FIELD_NUMBER: _ClassVar[int]
    name: str
    survivor_nodes: _containers.RepeatedScalarFieldContainer[int]
    accept_loss: bool
    def __init__(self, name: _Optional[str] = ..., survivor_nodes: _Optional[_Iterable[int]] = ..., accept_loss: _Optional[bool] = ...) -> None: ...

class RecoverGroupResponse(_message.Message):
    __slots__ = ("epoch", "members")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    members: _containers.RepeatedCompositeFieldContainer[Member]
    def __init__(self, epoch: _Optional[int] = ..., members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ...) -> None: ...

class UpgradeGroupRequest(_message.Message):
    __slots__ = ("name", "plugin")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    name: str
    plugin: str
    def __init__(self, name: _Optional[str] = ..., plugin: _Optional[str] = ...) -> None: ...

class UpgradeGroupResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class VerifyUpgradeRequest(_message.Message):
    __slots__ = ("name", "plugin")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    name: str
    plugin: str
    def __init__(self, name: _Optional[str] = ..., plugin: _Optional[str] = ...) -> None: ...

class VerifyUpgradeResponse(_message.Message):
    __slots__ = ("from_index", "through_index", "entries", "commands", "differing", "differences", "activation_failure", "stopped", "breaking_changes", "descriptions_compared", "comparison_failure")
    FROM_INDEX_FIELD_NUMBER: _ClassVar[int]
    THROUGH_INDEX_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    COMMANDS_FIELD_NUMBER: _ClassVar[int]
    DIFFERING_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_FAILURE_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    BREAKING_CHANGES_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTIONS_COMPARED_FIELD_NUMBER: _ClassVar[int]
    COMPARISON_FAILURE_FIELD_NUMBER: _ClassVar[int]
    from_index: int
    through_index: int
    entries: int
    commands: int
    differing: int
    differences: _containers.RepeatedCompositeFieldContainer[UpgradeDifference]
    activation_failure: str
    stopped: str
    breaking_changes: _containers.RepeatedCompositeFieldContainer[BreakingChange]
    descriptions_compared: bool
    comparison_failure: str
    def __init__(self, from_index: _Optional[int] = ..., through_index: _Optional[int] = ..., entries: _Optional[int] = ..., commands: _Optional[int] = ..., differing: _Optional[int] = ..., differences: _Optional[_Iterable[_Union[UpgradeDifference, _Mapping]]] = ..., activation_failure: _Optional[str] = ..., stopped: _Optional[str] = ..., breaking_changes: _Optional[_Iterable[_Union[BreakingChange, _Mapping]]] = ..., descriptions_compared: _Optional[bool] = ..., comparison_failure: _Optional[str] = ...) -> None: ...

class CheckRowsRequest(_message.Message):
    __slots__ = ("name", "plugin")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    name: str
    plugin: str
    def __init__(self, name: _Optional[str] = ..., plugin: _Optional[str] = ...) -> None: ...

class CheckRowsResponse(_message.Message):
    __slots__ = ("rows", "problems", "migrates", "stopped", "migration_failure")
    ROWS_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    MIGRATES_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    MIGRATION_FAILURE_FIELD_NUMBER: _ClassVar[int]
    rows: int
    problems: _containers.RepeatedCompositeFieldContainer[RowProblem]
    migrates: bool
    stopped: bool
    migration_failure: str
    def __init__(self, rows: _Optional[int] = ..., problems: _Optional[_Iterable[_Union[RowProblem, _Mapping]]] = ..., migrates: _Optional[bool] = ..., stopped: _Optional[bool] = ..., migration_failure: _Optional[str] = ...) -> None: ...

class RowProblem(_message.Message):
    __slots__ = ("kind", "table", "rows", "row", "path", "message")
    KIND_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    ROW_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    kind: RowProblemKind
    table: str
    rows: int
    row: str
    path: str
    message: str
    def __init__(self, kind: _Optional[_Union[RowProblemKind, str]] = ..., table: _Optional[str] = ..., rows: _Optional[int] = ..., row: _Optional[str] = ..., path: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class BreakingChange(_message.Message):
    __slots__ = ("subject", "path", "message", "affects_state")
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    AFFECTS_STATE_FIELD_NUMBER: _ClassVar[int]
    subject: str
    path: str
    message: str
    affects_state: bool
    def __init__(self, subject: _Optional[str] = ..., path: _Optional[str] = ..., message: _Optional[str] = ..., affects_state: _Optional[bool] = ...) -> None: ...

class UpgradeDifference(_message.Message):
    __slots__ = ("index", "ordinal", "command", "before", "after", "messages_differ")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    ORDINAL_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_DIFFER_FIELD_NUMBER: _ClassVar[int]
    index: int
    ordinal: int
    command: bytes
    before: _quorate_pb2.Outcome
    after: _quorate_pb2.Outcome
    messages_differ: bool
    def __init__(self, index: _Optional[int] = ..., ordinal: _Optional[int] = ..., command: _Optional[bytes] = ..., before: _Optional[_Union[_quorate_pb2.Outcome, _Mapping]] = ..., after: _Optional[_Union[_quorate_pb2.Outcome, _Mapping]] = ..., messages_differ: _Optional[bool] = ...) -> None: ...

class RollbackGroupRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class RollbackGroupResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class CancelUpgradeRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class CancelUpgradeResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class UnfreezeGroupRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class UnfreezeGroupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SetPoisonPolicyRequest(_message.Message):
    __slots__ = ("name", "freeze_after_traps")
    NAME_FIELD_NUMBER: _ClassVar[int]
    FREEZE_AFTER_TRAPS_FIELD_NUMBER: _ClassVar[int]
    name: str
    freeze_after_traps: int
    def __init__(self, name: _Optional[str] = ..., freeze_after_traps: _Optional[int] = ...) -> None: ...

class SetPoisonPolicyResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SetCheckpointsRequest(_message.Message):
    __slots__ = ("name", "checkpoints")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINTS_FIELD_NUMBER: _ClassVar[int]
    name: str
    checkpoints: _quorate_pb2.CheckpointMode
    def __init__(self, name: _Optional[str] = ..., checkpoints: _Optional[_Union[_quorate_pb2.CheckpointMode, str]] = ...) -> None: ...

class SetCheckpointsResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class Spread(_message.Message):
    __slots__ = ("keys",)
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keys: _Optional[_Iterable[str]] = ...) -> None: ...

class GroupPlacement(_message.Message):
    __slots__ = ("spread", "lead", "pinned", "replicas")
    SPREAD_FIELD_NUMBER: _ClassVar[int]
    LEAD_FIELD_NUMBER: _ClassVar[int]
    PINNED_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    spread: Spread
    lead: str
    pinned: bool
    replicas: int
    def __init__(self, spread: _Optional[_Union[Spread, _Mapping]] = ..., lead: _Optional[str] = ..., pinned: _Optional[bool] = ..., replicas: _Optional[int] = ...) -> None: ...

class PlacementNote(_message.Message):
    __slots__ = ("name", "text")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    name: str
    text: str
    def __init__(self, name: _Optional[str] = ..., text: _Optional[str] = ...) -> None: ...

class SetGroupPlacementRequest(_message.Message):
    __slots__ = ("name", "spread", "lead", "pinned", "replicas")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SPREAD_FIELD_NUMBER: _ClassVar[int]
    LEAD_FIELD_NUMBER: _ClassVar[int]
    PINNED_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    name: str
    spread: Spread
    lead: str
    pinned: bool
    replicas: int
    def __init__(self, name: _Optional[str] = ..., spread: _Optional[_Union[Spread, _Mapping]] = ..., lead: _Optional[str] = ..., pinned: _Optional[bool] = ..., replicas: _Optional[int] = ...) -> None: ...

class SetGroupPlacementResponse(_message.Message):
    __slots__ = ("placement", "warnings")
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    placement: GroupPlacement
    warnings: _containers.RepeatedCompositeFieldContainer[PlacementNote]
    def __init__(self, placement: _Optional[_Union[GroupPlacement, _Mapping]] = ..., warnings: _Optional[_Iterable[_Union[PlacementNote, _Mapping]]] = ...) -> None: ...

class Group(_message.Message):
    __slots__ = ("name", "id", "plugin", "plugin_digest", "kind", "members", "limits", "leader_node", "changes", "change", "checkpoints", "upgrades_asked", "alarms", "node_alarms", "paused", "execution", "engine", "source", "start_index", "phase", "expires_ms", "epoch", "created_ms", "placement", "sharding", "range")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_DIGEST_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    LEADER_NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINTS_FIELD_NUMBER: _ClassVar[int]
    UPGRADES_ASKED_FIELD_NUMBER: _ClassVar[int]
    ALARMS_FIELD_NUMBER: _ClassVar[int]
    NODE_ALARMS_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    EXECUTION_FIELD_NUMBER: _ClassVar[int]
    ENGINE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    START_INDEX_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_MS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    CREATED_MS_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    SHARDING_FIELD_NUMBER: _ClassVar[int]
    RANGE_FIELD_NUMBER: _ClassVar[int]
    name: str
    id: int
    plugin: str
    plugin_digest: bytes
    kind: _quorate_pb2.MachineKind
    members: _containers.RepeatedCompositeFieldContainer[Member]
    limits: GroupLimits
    leader_node: int
    changes: int
    change: MembersChange
    checkpoints: _quorate_pb2.CheckpointMode
    upgrades_asked: int
    alarms: _containers.RepeatedCompositeFieldContainer[Alarm]
    node_alarms: _containers.RepeatedCompositeFieldContainer[NodeAlarm]
    paused: bool
    execution: int
    engine: str
    source: GroupSource
    start_index: int
    phase: GroupPhase
    expires_ms: int
    epoch: int
    created_ms: int
    placement: GroupPlacement
    sharding: _ranges_pb2.Sharding
    range: RangeMembership
    def __init__(self, name: _Optional[str] = ..., id: _Optional[int] = ..., plugin: _Optional[str] = ..., plugin_digest: _Optional[bytes] = ..., kind: _Optional[_Union[_quorate_pb2.MachineKind, str]] = ..., members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., limits: _Optional[_Union[GroupLimits, _Mapping]] = ..., leader_node: _Optional[int] = ..., changes: _Optional[int] = ..., change: _Optional[_Union[MembersChange, _Mapping]] = ..., checkpoints: _Optional[_Union[_quorate_pb2.CheckpointMode, str]] = ..., upgrades_asked: _Optional[int] = ..., alarms: _Optional[_Iterable[_Union[Alarm, _Mapping]]] = ..., node_alarms: _Optional[_Iterable[_Union[NodeAlarm, _Mapping]]] = ..., paused: _Optional[bool] = ..., execution: _Optional[int] = ..., engine: _Optional[str] = ..., source: _Optional[_Union[GroupSource, _Mapping]] = ..., start_index: _Optional[int] = ..., phase: _Optional[_Union[GroupPhase, str]] = ..., expires_ms: _Optional[int] = ..., epoch: _Optional[int] = ..., created_ms: _Optional[int] = ..., placement: _Optional[_Union[GroupPlacement, _Mapping]] = ..., sharding: _Optional[_Union[_ranges_pb2.Sharding, _Mapping]] = ..., range: _Optional[_Union[RangeMembership, _Mapping]] = ...) -> None: ...

class RangeMembership(_message.Message):
    __slots__ = ("sharded", "partitioning", "policy", "manual")
    SHARDED_FIELD_NUMBER: _ClassVar[int]
    PARTITIONING_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    MANUAL_FIELD_NUMBER: _ClassVar[int]
    sharded: int
    partitioning: _ranges_pb2.Partitioning
    policy: _ranges_pb2.ShardingPolicy
    manual: bool
    def __init__(self, sharded: _Optional[int] = ..., partitioning: _Optional[_Union[_ranges_pb2.Partitioning, str]] = ..., policy: _Optional[_Union[_ranges_pb2.ShardingPolicy, _Mapping]] = ..., manual: _Optional[bool] = ...) -> None: ...

class GroupSource(_message.Message):
    __slots__ = ("cluster", "group", "name", "index", "term", "time_ms", "digest")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    group: int
    name: str
    index: int
    term: int
    time_ms: int
    digest: bytes
    def __init__(self, cluster: _Optional[str] = ..., group: _Optional[int] = ..., name: _Optional[str] = ..., index: _Optional[int] = ..., term: _Optional[int] = ..., time_ms: _Optional[int] = ..., digest: _Optional[bytes] = ...) -> None: ...

class NodeAlarm(_message.Message):
    __slots__ = ("node", "what")
    NODE_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    node: int
    what: str
    def __init__(self, node: _Optional[int] = ..., what: _Optional[str] = ...) -> None: ...

class Alarm(_message.Message):
    __slots__ = ("node", "replica", "what", "raised_ms", "ended_ms", "kind")
    NODE_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    RAISED_MS_FIELD_NUMBER: _ClassVar[int]
    ENDED_MS_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    node: int
    replica: int
    what: str
    raised_ms: int
    ended_ms: int
    kind: AlarmKind
    def __init__(self, node: _Optional[int] = ..., replica: _Optional[int] = ..., what: _Optional[str] = ..., raised_ms: _Optional[int] = ..., ended_ms: _Optional[int] = ..., kind: _Optional[_Union[AlarmKind, str]] = ...) -> None: ...

class MembersChange(_message.Message):
    __slots__ = ("wanted", "began_ms")
    WANTED_FIELD_NUMBER: _ClassVar[int]
    BEGAN_MS_FIELD_NUMBER: _ClassVar[int]
    wanted: _containers.RepeatedCompositeFieldContainer[Member]
    began_ms: int
    def __init__(self, wanted: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., began_ms: _Optional[int] = ...) -> None: ...

class Member(_message.Message):
    __slots__ = ("replica", "node", "role")
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    replica: int
    node: int
    role: MemberRole
    def __init__(self, replica: _Optional[int] = ..., node: _Optional[int] = ..., role: _Optional[_Union[MemberRole, str]] = ...) -> None: ...

class GroupLimits(_message.Message):
    __slots__ = ("fuel_per_command", "fuel_per_query", "fuel_per_callback", "fuel_per_snapshot", "fuel_per_migration", "snapshot_bytes_max", "memory_bytes_max", "table_elements_max", "command_bytes_max", "reply_bytes_max", "event_bytes_max", "events_per_command_max", "log_line_bytes_max", "log_lines_per_command_max", "key_bytes_max", "value_bytes_max", "changed_bytes_per_command_max", "changed_bytes_per_migration_max", "host_call_bytes_max", "proposals_per_callback_max", "timers_max", "timer_delay_ms_min", "timer_retry_ms_max", "event_retention_ms", "event_retention_bytes_max", "idempotency_retention_ms", "user_idempotency_retention_ms", "idempotency_keys_max", "idempotency_bytes_max", "entry_output_bytes_max", "sessions_max", "session_commands_max", "session_reply_bytes_max", "sessions_reply_bytes_max", "session_timeout_ms_max")
    FUEL_PER_COMMAND_FIELD_NUMBER: _ClassVar[int]
    FUEL_PER_QUERY_FIELD_NUMBER: _ClassVar[int]
    FUEL_PER_CALLBACK_FIELD_NUMBER: _ClassVar[int]
    FUEL_PER_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    FUEL_PER_MIGRATION_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    TABLE_ELEMENTS_MAX_FIELD_NUMBER: _ClassVar[int]
    COMMAND_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    REPLY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    EVENT_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    EVENTS_PER_COMMAND_MAX_FIELD_NUMBER: _ClassVar[int]
    LOG_LINE_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    LOG_LINES_PER_COMMAND_MAX_FIELD_NUMBER: _ClassVar[int]
    KEY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    VALUE_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    CHANGED_BYTES_PER_COMMAND_MAX_FIELD_NUMBER: _ClassVar[int]
    CHANGED_BYTES_PER_MIGRATION_MAX_FIELD_NUMBER: _ClassVar[int]
    HOST_CALL_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    PROPOSALS_PER_CALLBACK_MAX_FIELD_NUMBER: _ClassVar[int]
    TIMERS_MAX_FIELD_NUMBER: _ClassVar[int]
    TIMER_DELAY_MS_MIN_FIELD_NUMBER: _ClassVar[int]
    TIMER_RETRY_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    EVENT_RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    EVENT_RETENTION_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    USER_IDEMPOTENCY_RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEYS_MAX_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    ENTRY_OUTPUT_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_MAX_FIELD_NUMBER: _ClassVar[int]
    SESSION_COMMANDS_MAX_FIELD_NUMBER: _ClassVar[int]
    SESSION_REPLY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_REPLY_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    SESSION_TIMEOUT_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    fuel_per_command: int
    fuel_per_query: int
    fuel_per_callback: int
    fuel_per_snapshot: int
    fuel_per_migration: int
    snapshot_bytes_max: int
    memory_bytes_max: int
    table_elements_max: int
    command_bytes_max: int
    reply_bytes_max: int
    event_bytes_max: int
    events_per_command_max: int
    log_line_bytes_max: int
    log_lines_per_command_max: int
    key_bytes_max: int
    value_bytes_max: int
    changed_bytes_per_command_max: int
    changed_bytes_per_migration_max: int
    host_call_bytes_max: int
    proposals_per_callback_max: int
    timers_max: int
    timer_delay_ms_min: int
    timer_retry_ms_max: int
    event_retention_ms: int
    event_retention_bytes_max: int
    idempotency_retention_ms: int
    user_idempotency_retention_ms: int
    idempotency_keys_max: int
    idempotency_bytes_max: int
    entry_output_bytes_max: int
    sessions_max: int
    session_commands_max: int
    session_reply_bytes_max: int
    sessions_reply_bytes_max: int
    session_timeout_ms_max: int
    def __init__(self, fuel_per_command: _Optional[int] = ..., fuel_per_query: _Optional[int] = ..., fuel_per_callback: _Optional[int] = ..., fuel_per_snapshot: _Optional[int] = ..., fuel_per_migration: _Optional[int] = ..., snapshot_bytes_max: _Optional[int] = ..., memory_bytes_max: _Optional[int] = ..., table_elements_max: _Optional[int] = ..., command_bytes_max: _Optional[int] = ..., reply_bytes_max: _Optional[int] = ..., event_bytes_max: _Optional[int] = ..., events_per_command_max: _Optional[int] = ..., log_line_bytes_max: _Optional[int] = ..., log_lines_per_command_max: _Optional[int] = ..., key_bytes_max: _Optional[int] = ..., value_bytes_max: _Optional[int] = ..., changed_bytes_per_command_max: _Optional[int] = ..., changed_bytes_per_migration_max: _Optional[int] = ..., host_call_bytes_max: _Optional[int] = ..., proposals_per_callback_max: _Optional[int] = ..., timers_max: _Optional[int] = ..., timer_delay_ms_min: _Optional[int] = ..., timer_retry_ms_max: _Optional[int] = ..., event_retention_ms: _Optional[int] = ..., event_retention_bytes_max: _Optional[int] = ..., idempotency_retention_ms: _Optional[int] = ..., user_idempotency_retention_ms: _Optional[int] = ..., idempotency_keys_max: _Optional[int] = ..., idempotency_bytes_max: _Optional[int] = ..., entry_output_bytes_max: _Optional[int] = ..., sessions_max: _Optional[int] = ..., session_commands_max: _Optional[int] = ..., session_reply_bytes_max: _Optional[int] = ..., sessions_reply_bytes_max: _Optional[int] = ..., session_timeout_ms_max: _Optional[int] = ...) -> None: ...

class ReplicaStatus(_message.Message):
    __slots__ = ("group", "group_name", "replica", "node", "state", "state_reason", "role", "term", "leader_node", "committed", "applied", "log_first", "log_last", "snapshot_index", "snapshot_bytes", "digest", "leaders_seen", "members", "change_waits_for", "asleep", "timers_pending", "timer_next_ms", "trapped_timers", "log_bytes", "log_lines_dropped", "plugin_digest", "state_version", "upgrade_waits_for", "freeze_after_traps", "traps_in_a_row", "frozen_at", "sessions", "sessions_reply_bytes", "evidence", "execution", "retained_events", "idempotency_keys", "idempotency_bytes")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_NAME_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STATE_REASON_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LEADER_NODE_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    LOG_FIRST_FIELD_NUMBER: _ClassVar[int]
    LOG_LAST_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_INDEX_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_BYTES_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    LEADERS_SEEN_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    CHANGE_WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    ASLEEP_FIELD_NUMBER: _ClassVar[int]
    TIMERS_PENDING_FIELD_NUMBER: _ClassVar[int]
    TIMER_NEXT_MS_FIELD_NUMBER: _ClassVar[int]
    TRAPPED_TIMERS_FIELD_NUMBER: _ClassVar[int]
    LOG_BYTES_FIELD_NUMBER: _ClassVar[int]
    LOG_LINES_DROPPED_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_DIGEST_FIELD_NUMBER: _ClassVar[int]
    STATE_VERSION_FIELD_NUMBER: _ClassVar[int]
    UPGRADE_WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    FREEZE_AFTER_TRAPS_FIELD_NUMBER: _ClassVar[int]
    TRAPS_IN_A_ROW_FIELD_NUMBER: _ClassVar[int]
    FROZEN_AT_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_REPLY_BYTES_FIELD_NUMBER: _ClassVar[int]
    EVIDENCE_FIELD_NUMBER: _ClassVar[int]
    EXECUTION_FIELD_NUMBER: _ClassVar[int]
    RETAINED_EVENTS_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEYS_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_BYTES_FIELD_NUMBER: _ClassVar[int]
    group: int
    group_name: str
    replica: int
    node: int
    state: ReplicaState
    state_reason: str
    role: ReplicaRole
    term: int
    leader_node: int
    committed: int
    applied: int
    log_first: int
    log_last: int
    snapshot_index: int
    snapshot_bytes: int
    digest: bytes
    leaders_seen: _containers.RepeatedCompositeFieldContainer[LeaderSeen]
    members: _containers.RepeatedCompositeFieldContainer[MemberStatus]
    change_waits_for: str
    asleep: bool
    timers_pending: int
    timer_next_ms: int
    trapped_timers: _containers.RepeatedCompositeFieldContainer[TrappedTimer]
    log_bytes: int
    log_lines_dropped: int
    plugin_digest: bytes
    state_version: int
    upgrade_waits_for: str
    freeze_after_traps: int
    traps_in_a_row: int
    frozen_at: int
    sessions: int
    sessions_reply_bytes: int
    evidence: _containers.RepeatedScalarFieldContainer[str]
    execution: int
    retained_events: RetainedEvents
    idempotency_keys: int
    idempotency_bytes: int
    def __init__(self, group: _Optional[int] = ..., group_name: _Optional[str] = ..., replica: _Optional[int] = ..., node: _Optional[int] = ..., state: _Optional[_Union[ReplicaState, str]] = ..., state_reason: _Optional[str] = ..., role: _Optional[_Union[ReplicaRole, str]] = ..., term: _Optional[int] = ..., leader_node: _Optional[int] = ..., committed: _Optional[int] = ..., applied: _Optional[int] = ..., log_first: _Optional[int] = ..., log_last: _Optional[int] = ..., snapshot_index: _Optional[int] = ..., snapshot_bytes: _Optional[int] = ..., digest: _Optional[bytes] = ..., leaders_seen: _Optional[_Iterable[_Union[LeaderSeen, _Mapping]]] = ..., members: _Optional[_Iterable[_Union[MemberStatus, _Mapping]]] = ..., change_waits_for: _Optional[str] = ..., asleep: _Optional[bool] = ..., timers_pending: _Optional[int] = ..., timer_next_ms: _Optional[int] = ..., trapped_timers: _Optional[_Iterable[_Union[TrappedTimer, _Mapping]]] = ..., log_bytes: _Optional[int] = ..., log_lines_dropped: _Optional[int] = ..., plugin_digest: _Optional[bytes] = ..., state_version: _Optional[int] = ..., upgrade_waits_for: _Optional[str] = ..., freeze_after_traps: _Optional[int] = ..., traps_in_a_row: _Optional[int] = ..., frozen_at: _Optional[int] = ..., sessions: _Optional[int] = ..., sessions_reply_bytes: _Optional[int] = ..., evidence: _Optional[_Iterable[str]] = ..., execution: _Optional[int] = ..., retained_events: _Optional[_Union[RetainedEvents, _Mapping]] = ..., idempotency_keys: _Optional[int] = ..., idempotency_bytes: _Optional[int] = ...) -> None: ...

class RetainedEvents(_message.Message):
    __slots__ = ("events", "bytes", "oldest_ms", "consumers", "pending_bytes")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    OLDEST_MS_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    PENDING_BYTES_FIELD_NUMBER: _ClassVar[int]
    events: int
    bytes: int
    oldest_ms: int
    consumers: int
    pending_bytes: int
    def __init__(self, events: _Optional[int] = ..., bytes: _Optional[int] = ..., oldest_ms: _Optional[int] = ..., consumers: _Optional[int] = ..., pending_bytes: _Optional[int] = ...) -> None: ...

class TrappedTimer(_message.Message):
    __slots__ = ("id", "traps", "retry_ms", "message")
    ID_FIELD_NUMBER: _ClassVar[int]
    TRAPS_FIELD_NUMBER: _ClassVar[int]
    RETRY_MS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    id: int
    traps: int
    retry_ms: int
    message: str
    def __init__(self, id: _Optional[int] = ..., traps: _Optional[int] = ..., retry_ms: _Optional[int] = ..., message: _Optional[str] = ...) -> None: ...

class MemberStatus(_message.Message):
    __slots__ = ("member", "alive", "matched", "lag", "awaits_snapshot", "priority")
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    ALIVE_FIELD_NUMBER: _ClassVar[int]
    MATCHED_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    AWAITS_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    member: Member
    alive: bool
    matched: int
    lag: int
    awaits_snapshot: bool
    priority: int
    def __init__(self, member: _Optional[_Union[Member, _Mapping]] = ..., alive: _Optional[bool] = ..., matched: _Optional[int] = ..., lag: _Optional[int] = ..., awaits_snapshot: _Optional[bool] = ..., priority: _Optional[int] = ...) -> None: ...

class LeaderSeen(_message.Message):
    __slots__ = ("term", "node")
    TERM_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    term: int
    node: int
    def __init__(self, term: _Optional[int] = ..., node: _Optional[int] = ...) -> None: ...
