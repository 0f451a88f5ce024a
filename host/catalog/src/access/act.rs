//! Lists every API action, and the roles that may perform it.
//!
//! A gRPC method without a row here is refused, and fails a test. A row alone grants nothing: the method's
//! handler must call [`CatalogState::allow`](crate::CatalogState::allow) for the resource that it accesses.

use super::TenantRole::{self, Admin, Publish, Read, Write};
use std::fmt;

/// The authorization that an action requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// No token, because load balancers have none.
    Nothing,
    /// Any valid token.
    Token,
    /// At least this role in the resource's tenant.
    Role(TenantRole),
    /// At least this role in the resource's tenant, or the cluster operator role.
    RoleOrOperator(TenantRole),
    /// The cluster operator role.
    Operator,
    /// The cluster admin role, which also permits every other action.
    ClusterAdmin,
}

impl fmt::Display for Needs {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => formatter.write_str("nothing"),
            Self::Token => formatter.write_str("any token"),
            Self::Role(role) => write!(formatter, "the {role} role in the tenant"),
            Self::RoleOrOperator(role) => {
                write!(formatter, "the {role} role in the tenant, or the cluster operator role")
            }
            Self::Operator => formatter.write_str("the cluster operator role"),
            Self::ClusterAdmin => formatter.write_str("the cluster admin role"),
        }
    }
}

/// How a tenant's management call is charged against its rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManagementKind {
    /// The node that receives the call does the work before it responds.
    Read,
    /// The call causes work on other nodes, or after the response.
    Change,
}

macro_rules! acts {
    ($($act:ident = $method:literal, $needs:expr;)+) => {
        /// An operation that is subject to authorization: a gRPC method, or an HTTP-only endpoint.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Act {
            $(#[doc = concat!("`", $method, "`")] $act,)+
        }

        impl Act {
            /// All actions, grouped by service.
            pub const ALL: &[Self] = &[$(Self::$act),+];

            /// The gRPC method as `package.Service/Method`, or the path of an HTTP-only endpoint.
            #[must_use]
            pub fn method(self) -> &'static str {
                match self { $(Self::$act => $method,)+ }
            }

            /// The authorization that this action requires.
            #[must_use]
            pub fn needs(self) -> Needs {
                match self { $(Self::$act => $needs,)+ }
            }
        }
    };
}

acts! {
    CheckHealth = "grpc.health.v1.Health/Check", Needs::Nothing;
    WatchHealth = "grpc.health.v1.Health/Watch", Needs::Nothing;
    Reflect = "grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Needs::Token;
    ReflectAlpha = "grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Needs::Token;

    Submit = "quorate.v1.Commands/Submit", Needs::Role(Write);
    SubmitStream = "quorate.v1.Commands/SubmitStream", Needs::Role(Write);
    // Each command in a batch is also authorized as `Submit`, and each query as `Query`.
    Batch = "quorate.v1.Commands/Batch", Needs::Role(Read);
    OpenSession = "quorate.v1.Commands/OpenSession", Needs::Role(Write);
    KeepSession = "quorate.v1.Commands/KeepSession", Needs::Role(Write);
    CloseSession = "quorate.v1.Commands/CloseSession", Needs::Role(Write);
    Query = "quorate.v1.Commands/Query", Needs::Role(Read);
    Watch = "quorate.v1.Commands/Watch", Needs::Role(Read);

    CreateConsumer = "quorate.v1.Consumers/Create", Needs::Role(Publish);
    ListConsumers = "quorate.v1.Consumers/List", Needs::Role(Read);
    Acknowledge = "quorate.v1.Consumers/Acknowledge", Needs::Role(Write);
    DeleteConsumer = "quorate.v1.Consumers/Delete", Needs::Role(Publish);

    CreateGroup = "quorate.v1.Groups/Create", Needs::Role(Publish);
    ListGroups = "quorate.v1.Groups/List", Needs::RoleOrOperator(Read);
    DescribeGroup = "quorate.v1.Groups/Describe", Needs::RoleOrOperator(Read);
    DeleteGroup = "quorate.v1.Groups/Delete", Needs::Role(Publish);
    UndeleteGroup = "quorate.v1.Groups/Undelete", Needs::Role(Publish);
    DeleteRetention = "quorate.v1.Groups/DeleteRetention", Needs::Operator;
    SnapshotGroup = "quorate.v1.Groups/Snapshot", Needs::Operator;
    ChangeMembers = "quorate.v1.Groups/ChangeMembers", Needs::Operator;
    TransferGroup = "quorate.v1.Groups/Transfer", Needs::Operator;
    SetPriority = "quorate.v1.Groups/SetPriority", Needs::Operator;
    RecoverGroup = "quorate.v1.Groups/Recover", Needs::Operator;
    UpgradeGroup = "quorate.v1.Groups/Upgrade", Needs::Role(Publish);
    VerifyUpgrade = "quorate.v1.Groups/VerifyUpgrade", Needs::Role(Publish);
    RollbackGroup = "quorate.v1.Groups/Rollback", Needs::Role(Publish);
    CancelUpgrade = "quorate.v1.Groups/CancelUpgrade", Needs::Role(Publish);
    UnfreezeGroup = "quorate.v1.Groups/Unfreeze", Needs::Role(Publish);
    SetPoisonPolicy = "quorate.v1.Groups/SetPoisonPolicy", Needs::Role(Publish);
    SetCheckpoints = "quorate.v1.Groups/SetCheckpoints", Needs::Role(Publish);
    ReconfigureGroup = "quorate.v1.Groups/Reconfigure", Needs::RoleOrOperator(Publish);
    SetGroupPlacement = "quorate.v1.Groups/SetPlacement", Needs::RoleOrOperator(Publish);
    ListRanges = "quorate.v1.Groups/Ranges", Needs::RoleOrOperator(Read);
    ShardGroup = "quorate.v1.Groups/Shard", Needs::Role(Publish);
    SplitGroup = "quorate.v1.Groups/Split", Needs::RoleOrOperator(Publish);
    MergeGroup = "quorate.v1.Groups/Merge", Needs::RoleOrOperator(Publish);
    StopResharding = "quorate.v1.Groups/StopResharding", Needs::RoleOrOperator(Publish);
    ReplaceRange = "quorate.v1.Groups/ReplaceRange", Needs::Operator;

    UploadPlugin = "quorate.v1.Plugins/Upload", Needs::Role(Publish);
    ListPlugins = "quorate.v1.Plugins/List", Needs::Role(Read);
    RemovePlugin = "quorate.v1.Plugins/Remove", Needs::Role(Publish);

    ExportGroup = "quorate.v1.Backups/Export", Needs::Role(Publish);
    FollowLogs = "quorate.v1.Backups/Follow", Needs::Role(Publish);
    ExportCatalog = "quorate.v1.Backups/ExportCatalog", Needs::Role(Publish);
    DownloadPlugin = "quorate.v1.Backups/DownloadPlugin", Needs::Role(Publish);

    BeginImport = "quorate.v1.Imports/Begin", Needs::Role(Publish);
    BeginShardedImport = "quorate.v1.Imports/BeginSharded", Needs::Role(Publish);
    UploadState = "quorate.v1.Imports/Upload", Needs::Role(Publish);
    FinishImport = "quorate.v1.Imports/Finish", Needs::Role(Publish);
    ImportTokens = "quorate.v1.Imports/ImportTokens", Needs::ClusterAdmin;

    ForkGroup = "quorate.v1.Forks/Fork", Needs::Role(Publish);

    ListProblems = "quorate.v1.Monitor/Problems", Needs::RoleOrOperator(Read);
    MonitorNodes = "quorate.v1.Monitor/Nodes", Needs::RoleOrOperator(Read);
    SearchGroups = "quorate.v1.Monitor/Groups", Needs::RoleOrOperator(Read);
    ListReplicas = "quorate.v1.Monitor/Replicas", Needs::RoleOrOperator(Read);
    GetMetrics = "quorate.v1.Monitor/Metrics", Needs::Operator;
    GetGroupMetrics = "quorate.v1.Monitor/GroupMetrics", Needs::RoleOrOperator(Read);
    GetGroupLogs = "quorate.v1.Monitor/Logs", Needs::Role(Read);
    SearchConsumers = "quorate.v1.Monitor/Consumers", Needs::RoleOrOperator(Read);
    ListBackups = "quorate.v1.Monitor/Backups", Needs::RoleOrOperator(Read);
    RecordBackup = "quorate.v1.Monitor/RecordBackup", Needs::Role(Publish);
    SearchPlugins = "quorate.v1.Monitor/Plugins", Needs::Role(Read);
    SearchTenants = "quorate.v1.Monitor/Tenants", Needs::RoleOrOperator(Read);
    SearchTokens = "quorate.v1.Monitor/Tokens", Needs::Role(Admin);
    SearchAudit = "quorate.v1.Monitor/Audit", Needs::Role(Admin);
    GetPermissions = "quorate.v1.Monitor/Permissions", Needs::Token;
    NodeReport = "quorate.v1.Monitor/Report", Needs::RoleOrOperator(Read);

    ListNodes = "quorate.v1.Nodes/List", Needs::Token;
    NodeStatus = "quorate.v1.Nodes/Status", Needs::RoleOrOperator(Read);
    ClusterVersion = "quorate.v1.Nodes/ClusterVersion", Needs::Operator;
    FinalizeCluster = "quorate.v1.Nodes/Finalize", Needs::Operator;
    CatchUp = "quorate.v1.Nodes/CatchUp", Needs::Operator;
    ReloadNode = "quorate.v1.Nodes/Reload", Needs::Operator;
    SetNodeUse = "quorate.v1.Nodes/SetUse", Needs::Operator;
    RemoveNode = "quorate.v1.Nodes/Remove", Needs::Operator;
    DrainNode = "quorate.v1.Nodes/Drain", Needs::Operator;
    SetNodeLabels = "quorate.v1.Nodes/SetLabels", Needs::Operator;

    PlanPlacement = "quorate.v1.Placement/Plan", Needs::Operator;
    ExplainPlacement = "quorate.v1.Placement/Explain", Needs::RoleOrOperator(Publish);
    PlacementHistory = "quorate.v1.Placement/History", Needs::Operator;
    SetPlacement = "quorate.v1.Placement/Set", Needs::Operator;

    CreateTenant = "quorate.v1.Access/CreateTenant", Needs::ClusterAdmin;
    ListTenants = "quorate.v1.Access/ListTenants", Needs::RoleOrOperator(Read);
    ChangeTenant = "quorate.v1.Access/ChangeTenant", Needs::ClusterAdmin;
    DeleteTenant = "quorate.v1.Access/DeleteTenant", Needs::ClusterAdmin;
    PauseGroup = "quorate.v1.Access/PauseGroup", Needs::Role(Publish);
    CreateToken = "quorate.v1.Access/CreateToken", Needs::Role(Admin);
    ListTokens = "quorate.v1.Access/ListTokens", Needs::Role(Admin);
    RevokeToken = "quorate.v1.Access/RevokeToken", Needs::Role(Admin);
    ReadMetrics = "metrics", Needs::Operator;
    GetSecurity = "quorate.v1.Access/GetSecurity", Needs::Operator;
    SetSecurity = "quorate.v1.Access/SetSecurity", Needs::ClusterAdmin;
    ListAudit = "quorate.v1.Access/ListAudit", Needs::Role(Admin);
    GetCaller = "quorate.v1.Access/GetCaller", Needs::Token;
    ListRefusals = "quorate.v1.Access/ListRefusals", Needs::Role(Admin);
    ChangeToken = "quorate.v1.Access/ChangeToken", Needs::Role(Admin);
    WatchAudit = "quorate.v1.Access/WatchAudit", Needs::Role(Admin);
}

impl Act {
    /// Returns the action for a request path of the form `/package.Service/Method`.
    #[must_use]
    pub fn of_path(path: &str) -> Option<Self> {
        let method = path.strip_prefix('/')?;
        Self::ALL.iter().copied().find(|act| act.method() == method)
    }

    /// Classifies the calls that are rate limited. Returns `None` for calls that are never delayed.
    #[must_use]
    pub fn management_kind(self) -> Option<ManagementKind> {
        match self {
            // These have their own queues.
            Self::Submit
            | Self::SubmitStream
            | Self::Batch
            | Self::OpenSession
            | Self::KeepSession
            | Self::CloseSession
            | Self::Query
            | Self::Watch
            | Self::ListConsumers
            | Self::Acknowledge
            | Self::FollowLogs
            | Self::UploadState
            | Self::UploadPlugin => None,
            // A flood from a leaked token must not delay its revocation.
            Self::RevokeToken => None,
            // These wait for other calls, which are rate limited. Holding a permit meanwhile could deadlock.
            Self::ForkGroup
            | Self::ListProblems
            | Self::MonitorNodes
            | Self::SearchGroups
            | Self::ListReplicas
            | Self::GetGroupMetrics
            | Self::GetGroupLogs
            | Self::SearchConsumers
            | Self::ListBackups
            | Self::SearchPlugins
            | Self::SearchTenants
            | Self::SearchTokens
            | Self::SearchAudit => None,
            Self::ListGroups
            | Self::ListRanges
            | Self::DescribeGroup
            | Self::ListPlugins
            | Self::ExportGroup
            | Self::ExportCatalog
            | Self::DownloadPlugin
            | Self::NodeStatus
            | Self::NodeReport
            | Self::ListTenants
            | Self::ListTokens
            | Self::ListAudit
            | Self::ListRefusals
            | Self::WatchAudit => Some(ManagementKind::Read),
            _ => matches!(self.needs(), Needs::Role(_) | Needs::RoleOrOperator(_))
                .then_some(ManagementKind::Change),
        }
    }

    /// Whether the backup role permits this action, in addition to the roles of [`Action::requirement`].
    #[must_use]
    pub fn is_for_backups(self) -> bool {
        matches!(
            self,
            Self::ExportGroup
                | Self::FollowLogs
                | Self::ExportCatalog
                | Self::DownloadPlugin
                | Self::ListGroups
                | Self::ListRanges
                | Self::DescribeGroup
                | Self::ListPlugins
                | Self::ListTenants
                | Self::ListProblems
                | Self::SearchGroups
                | Self::ListReplicas
                | Self::ListBackups
                | Self::RecordBackup
                | Self::SearchPlugins
                | Self::SearchTenants
                | Self::NodeReport
        )
    }

    /// The names of the roles that permit this action. `admin` is the tenant role, and `cluster-admin` the
    /// cluster role.
    pub fn roles(self) -> impl Iterator<Item = &'static str> {
        let (least, operator, backup) = match self.needs() {
            Needs::Nothing | Needs::Token => (Some(Read), true, true),
            Needs::Role(role) => (Some(role), false, self.is_for_backups()),
            Needs::RoleOrOperator(role) => (Some(role), true, self.is_for_backups()),
            Needs::Operator => (None, true, false),
            Needs::ClusterAdmin => (None, false, false),
        };
        let of_tenant =
            [Read, Write, Publish, Admin].into_iter().skip_while(move |role| Some(*role) != least);
        let others = [backup.then_some("backup"), operator.then_some("operator"), Some("cluster-admin")];
        of_tenant.map(TenantRole::name).chain(others.into_iter().flatten())
    }

    /// Whether a paused group refuses this action. Existing sessions can still be kept alive and closed.
    pub(super) fn waits_for_pause(self) -> bool {
        matches!(self, Self::Submit | Self::SubmitStream | Self::OpenSession | Self::Query)
    }
}
