//! Lists every API action, and the roles that may perform it.
//!
//! A gRPC method without a row here is refused, and fails a test. A row alone grants nothing: the method's
//! handler must call [`CatalogState::allow`](crate::CatalogState::allow) for the resource that it accesses.

use super::TenantRole::{self, Admin, Publish, Read, Write};
use std::fmt;

/// The authorization that an action requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// No token, because load balancers and the sign-in page have none.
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

impl fmt::Display for Requirement {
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

macro_rules! actions {
    ($($action:ident = $method:literal, $requirement:expr;)+) => {
        /// An operation that is subject to authorization: a gRPC method, or an HTTP-only endpoint.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Action {
            $(#[doc = concat!("`", $method, "`")] $action,)+
        }

        impl Action {
            /// All actions, grouped by service.
            pub const ALL: &[Self] = &[$(Self::$action),+];

            /// The gRPC method as `package.Service/Method`, or the path of an HTTP-only endpoint.
            #[must_use]
            pub fn method(self) -> &'static str {
                match self { $(Self::$action => $method,)+ }
            }

            /// The authorization that this action requires.
            #[must_use]
            pub fn requirement(self) -> Requirement {
                match self { $(Self::$action => $requirement,)+ }
            }
        }
    };
}

actions! {
    CheckHealth = "grpc.health.v1.Health/Check", Requirement::Nothing;
    WatchHealth = "grpc.health.v1.Health/Watch", Requirement::Nothing;
    Reflect = "grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Requirement::Token;
    ReflectAlpha = "grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Requirement::Token;

    Submit = "quorate.v1.Commands/Submit", Requirement::Role(Write);
    SubmitStream = "quorate.v1.Commands/SubmitStream", Requirement::Role(Write);
    // Each command in a batch is also authorized as `Submit`, and each query as `Query`.
    Batch = "quorate.v1.Commands/Batch", Requirement::Role(Read);
    OpenSession = "quorate.v1.Commands/OpenSession", Requirement::Role(Write);
    KeepSession = "quorate.v1.Commands/KeepSession", Requirement::Role(Write);
    CloseSession = "quorate.v1.Commands/CloseSession", Requirement::Role(Write);
    Query = "quorate.v1.Commands/Query", Requirement::Role(Read);
    LiveQuery = "quorate.v1.Commands/LiveQuery", Requirement::Role(Read);
    Watch = "quorate.v1.Commands/Watch", Requirement::Role(Read);

    CreateConsumer = "quorate.v1.Consumers/Create", Requirement::Role(Publish);
    ListConsumers = "quorate.v1.Consumers/List", Requirement::Role(Read);
    Acknowledge = "quorate.v1.Consumers/Acknowledge", Requirement::Role(Write);
    DeleteConsumer = "quorate.v1.Consumers/Delete", Requirement::Role(Publish);

    CreateGroup = "quorate.v1.Groups/Create", Requirement::Role(Publish);
    ListGroups = "quorate.v1.Groups/List", Requirement::RoleOrOperator(Read);
    DescribeGroup = "quorate.v1.Groups/Describe", Requirement::RoleOrOperator(Read);
    DeleteGroup = "quorate.v1.Groups/Delete", Requirement::Role(Publish);
    UndeleteGroup = "quorate.v1.Groups/Undelete", Requirement::Role(Publish);
    DeleteRetention = "quorate.v1.Groups/DeleteRetention", Requirement::Operator;
    SnapshotGroup = "quorate.v1.Groups/Snapshot", Requirement::Operator;
    ChangeMembers = "quorate.v1.Groups/ChangeMembers", Requirement::Operator;
    TransferGroup = "quorate.v1.Groups/Transfer", Requirement::Operator;
    SetPriority = "quorate.v1.Groups/SetPriority", Requirement::Operator;
    RecoverGroup = "quorate.v1.Groups/Recover", Requirement::Operator;
    UpgradeGroup = "quorate.v1.Groups/Upgrade", Requirement::Role(Publish);
    VerifyUpgrade = "quorate.v1.Groups/VerifyUpgrade", Requirement::Role(Publish);
    CheckRows = "quorate.v1.Groups/CheckRows", Requirement::Role(Publish);
    RollbackGroup = "quorate.v1.Groups/Rollback", Requirement::Role(Publish);
    CancelUpgrade = "quorate.v1.Groups/CancelUpgrade", Requirement::Role(Publish);
    UnfreezeGroup = "quorate.v1.Groups/Unfreeze", Requirement::Role(Publish);
    SetPoisonPolicy = "quorate.v1.Groups/SetPoisonPolicy", Requirement::Role(Publish);
    SetCheckpoints = "quorate.v1.Groups/SetCheckpoints", Requirement::Role(Publish);
    ReconfigureGroup = "quorate.v1.Groups/Reconfigure", Requirement::RoleOrOperator(Publish);
    SetGroupPlacement = "quorate.v1.Groups/SetPlacement", Requirement::RoleOrOperator(Publish);
    ListRanges = "quorate.v1.Groups/Ranges", Requirement::RoleOrOperator(Read);
    ShardGroup = "quorate.v1.Groups/Shard", Requirement::Role(Publish);
    SplitGroup = "quorate.v1.Groups/Split", Requirement::RoleOrOperator(Publish);
    MergeGroup = "quorate.v1.Groups/Merge", Requirement::RoleOrOperator(Publish);
    StopResharding = "quorate.v1.Groups/StopResharding", Requirement::RoleOrOperator(Publish);
    ReplaceRange = "quorate.v1.Groups/ReplaceRange", Requirement::Operator;
    GetOutbox = "quorate.v1.Groups/Outbox", Requirement::RoleOrOperator(Read);
    HoldOutbox = "quorate.v1.Groups/HoldOutbox", Requirement::Role(Admin);
    ReleaseOutbox = "quorate.v1.Groups/ReleaseOutbox", Requirement::Role(Admin);
    DropMessages = "quorate.v1.Groups/DropMessages", Requirement::Role(Admin);

    // A worker decides the outcomes that plugins see, so it needs a role that could also replace those plugins.
    ServeEndpoint = "quorate.v1.Endpoints/Serve", Requirement::Role(Publish);

    UploadPlugin = "quorate.v1.Plugins/Upload", Requirement::Role(Publish);
    ListPlugins = "quorate.v1.Plugins/List", Requirement::Role(Read);
    RemovePlugin = "quorate.v1.Plugins/Remove", Requirement::Role(Publish);

    ExportGroup = "quorate.v1.Backups/Export", Requirement::Role(Publish);
    FollowLogs = "quorate.v1.Backups/Follow", Requirement::Role(Publish);
    ExportCatalog = "quorate.v1.Backups/ExportCatalog", Requirement::Role(Publish);
    DownloadPlugin = "quorate.v1.Backups/DownloadPlugin", Requirement::Role(Publish);

    // These bypass the plugin's own checks, so they need a role that can read the same data from a backup.
    ListTables = "quorate.v1.Tables/List", Requirement::Role(Publish);
    ScanTable = "quorate.v1.Tables/Scan", Requirement::Role(Publish);

    BeginImport = "quorate.v1.Imports/Begin", Requirement::Role(Publish);
    BeginShardedImport = "quorate.v1.Imports/BeginSharded", Requirement::Role(Publish);
    UploadState = "quorate.v1.Imports/Upload", Requirement::Role(Publish);
    FinishImport = "quorate.v1.Imports/Finish", Requirement::Role(Publish);
    ImportTokens = "quorate.v1.Imports/ImportTokens", Requirement::ClusterAdmin;

    ForkGroup = "quorate.v1.Forks/Fork", Requirement::Role(Publish);

    ListProblems = "quorate.v1.Monitor/Problems", Requirement::RoleOrOperator(Read);
    MonitorNodes = "quorate.v1.Monitor/Nodes", Requirement::RoleOrOperator(Read);
    SearchGroups = "quorate.v1.Monitor/Groups", Requirement::RoleOrOperator(Read);
    ListReplicas = "quorate.v1.Monitor/Replicas", Requirement::RoleOrOperator(Read);
    GetMetrics = "quorate.v1.Monitor/Metrics", Requirement::Operator;
    GetGroupMetrics = "quorate.v1.Monitor/GroupMetrics", Requirement::RoleOrOperator(Read);
    GetGroupLogs = "quorate.v1.Monitor/Logs", Requirement::Role(Read);
    GetHistory = "quorate.v1.Monitor/History", Requirement::Operator;
    GetDiagnostics = "quorate.v1.Monitor/Diagnostics", Requirement::Operator;
    SetLogFilter = "quorate.v1.Monitor/SetLogFilter", Requirement::Operator;
    GetTimeline = "quorate.v1.Monitor/Timeline", Requirement::RoleOrOperator(Read);
    SearchConsumers = "quorate.v1.Monitor/Consumers", Requirement::RoleOrOperator(Read);
    ListBackups = "quorate.v1.Monitor/Backups", Requirement::RoleOrOperator(Read);
    RecordBackup = "quorate.v1.Monitor/RecordBackup", Requirement::Role(Publish);
    SearchPlugins = "quorate.v1.Monitor/Plugins", Requirement::Role(Read);
    SearchTenants = "quorate.v1.Monitor/Tenants", Requirement::RoleOrOperator(Read);
    SearchTokens = "quorate.v1.Monitor/Tokens", Requirement::Role(Admin);
    SearchAudit = "quorate.v1.Monitor/Audit", Requirement::Role(Admin);
    GetPermissions = "quorate.v1.Monitor/Permissions", Requirement::Token;
    NodeReport = "quorate.v1.Monitor/Report", Requirement::RoleOrOperator(Read);

    ListNodes = "quorate.v1.Nodes/List", Requirement::Token;
    NodeStatus = "quorate.v1.Nodes/Status", Requirement::RoleOrOperator(Read);
    ClusterVersion = "quorate.v1.Nodes/ClusterVersion", Requirement::Operator;
    FinalizeCluster = "quorate.v1.Nodes/Finalize", Requirement::Operator;
    CatchUp = "quorate.v1.Nodes/CatchUp", Requirement::Operator;
    ReloadNode = "quorate.v1.Nodes/Reload", Requirement::Operator;
    SetNodeUse = "quorate.v1.Nodes/SetUse", Requirement::Operator;
    RemoveNode = "quorate.v1.Nodes/Remove", Requirement::Operator;
    DrainNode = "quorate.v1.Nodes/Drain", Requirement::Operator;
    SetNodeLabels = "quorate.v1.Nodes/SetLabels", Requirement::Operator;

    PlanPlacement = "quorate.v1.Placement/Plan", Requirement::Operator;
    ExplainPlacement = "quorate.v1.Placement/Explain", Requirement::RoleOrOperator(Publish);
    PlacementHistory = "quorate.v1.Placement/History", Requirement::Operator;
    SetPlacement = "quorate.v1.Placement/Set", Requirement::Operator;

    CreateTenant = "quorate.v1.Access/CreateTenant", Requirement::ClusterAdmin;
    ListTenants = "quorate.v1.Access/ListTenants", Requirement::RoleOrOperator(Read);
    ChangeTenant = "quorate.v1.Access/ChangeTenant", Requirement::ClusterAdmin;
    DeleteTenant = "quorate.v1.Access/DeleteTenant", Requirement::ClusterAdmin;
    PauseGroup = "quorate.v1.Access/PauseGroup", Requirement::Role(Publish);
    CreateToken = "quorate.v1.Access/CreateToken", Requirement::Role(Admin);
    ListTokens = "quorate.v1.Access/ListTokens", Requirement::Role(Admin);
    RevokeToken = "quorate.v1.Access/RevokeToken", Requirement::Role(Admin);
    ReadMetrics = "metrics", Requirement::Operator;
    GetSecurity = "quorate.v1.Access/GetSecurity", Requirement::Operator;
    SetSecurity = "quorate.v1.Access/SetSecurity", Requirement::ClusterAdmin;
    ListAudit = "quorate.v1.Access/ListAudit", Requirement::Role(Admin);
    GetCaller = "quorate.v1.Access/GetCaller", Requirement::Token;
    ListRefusals = "quorate.v1.Access/ListRefusals", Requirement::Role(Admin);
    ChangeToken = "quorate.v1.Access/ChangeToken", Requirement::Role(Admin);
    WatchAudit = "quorate.v1.Access/WatchAudit", Requirement::Role(Admin);
    AllowMessages = "quorate.v1.Access/AllowMessages", Requirement::Role(Admin);
    DisallowMessages = "quorate.v1.Access/DisallowMessages", Requirement::Role(Admin);
    ListMessageGrants = "quorate.v1.Access/ListMessageGrants", Requirement::Role(Admin);

    CreateIssuer = "quorate.v1.Issuers/CreateIssuer", Requirement::Role(Admin);
    // Whoever sets the keys can sign in as anyone.
    SetIssuerKeys = "quorate.v1.Issuers/SetIssuerKeys", Requirement::Role(Admin);
    ListIssuers = "quorate.v1.Issuers/ListIssuers", Requirement::Role(Admin);
    DeleteIssuer = "quorate.v1.Issuers/DeleteIssuer", Requirement::Role(Admin);
    ListSignInProviders = "quorate.v1.Issuers/ListSignInProviders", Requirement::Nothing;
}

impl Action {
    /// Returns the action for a request path of the form `/package.Service/Method`.
    #[must_use]
    pub fn from_path(path: &str) -> Option<Self> {
        let method = path.strip_prefix('/')?;
        Self::ALL.iter().copied().find(|action| action.method() == method)
    }

    /// Classifies the calls that are rate limited. Returns `None` for calls that are never delayed.
    #[must_use]
    pub fn management_kind(self) -> Option<ManagementKind> {
        match self {
            // These calls wait in their own queues, so the rate limit on management calls does not apply.
            Self::Submit
            | Self::SubmitStream
            | Self::Batch
            | Self::OpenSession
            | Self::KeepSession
            | Self::CloseSession
            | Self::Query
            | Self::LiveQuery
            | Self::Watch
            | Self::ServeEndpoint
            | Self::ListConsumers
            | Self::Acknowledge
            | Self::FollowLogs
            | Self::ListTables
            | Self::ScanTable
            | Self::UploadState
            | Self::UploadPlugin => None,
            // A flood of requests with a leaked token must not delay the revocation of that token.
            Self::RevokeToken => None,
            // These calls make other calls, which are rate limited. Holding a rate limit permit while waiting
            // for those could deadlock.
            Self::ForkGroup
            | Self::ListProblems
            | Self::MonitorNodes
            | Self::SearchGroups
            | Self::ListReplicas
            | Self::GetGroupMetrics
            | Self::GetGroupLogs
            | Self::GetTimeline
            | Self::SearchConsumers
            | Self::ListBackups
            | Self::SearchPlugins
            | Self::SearchTenants
            | Self::SearchTokens
            | Self::SearchAudit => None,
            Self::ListGroups
            | Self::ListRanges
            | Self::GetOutbox
            | Self::DescribeGroup
            | Self::ListPlugins
            | Self::ExportGroup
            | Self::ExportCatalog
            | Self::DownloadPlugin
            | Self::NodeStatus
            | Self::NodeReport
            | Self::ListTenants
            | Self::ListTokens
            | Self::ListMessageGrants
            | Self::ListIssuers
            | Self::ListAudit
            | Self::ListRefusals
            | Self::WatchAudit => Some(ManagementKind::Read),
            _ => matches!(self.requirement(), Requirement::Role(_) | Requirement::RoleOrOperator(_))
                .then_some(ManagementKind::Change),
        }
    }

    /// Whether the backup role permits this action, in addition to the roles of [`Action::requirement`].
    #[must_use]
    pub fn allows_backup_role(self) -> bool {
        matches!(
            self,
            Self::ExportGroup
                | Self::FollowLogs
                | Self::ExportCatalog
                | Self::DownloadPlugin
                | Self::ListTables
                | Self::ScanTable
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

    /// Whether the gateway role permits this action, in addition to the roles of [`Action::requirement`].
    #[must_use]
    pub fn allows_gateway_role(self) -> bool {
        matches!(self, Self::ServeEndpoint | Self::Watch | Self::Acknowledge)
    }

    /// Whether a token that is limited to namespaces may perform this action, on the groups that enforce them.
    #[must_use]
    pub fn allows_namespaces_role(self) -> bool {
        self.allows_users() || matches!(self, Self::ListGroups | Self::DescribeGroup)
    }

    /// Whether end users may perform this action, on the groups of their issuer.
    #[must_use]
    pub fn allows_users(self) -> bool {
        matches!(self, Self::Submit | Self::Query | Self::LiveQuery)
    }

    /// The names of the roles that permit this action. `admin` is the tenant role, and `cluster-admin` the
    /// cluster role.
    pub fn roles(self) -> impl Iterator<Item = &'static str> {
        let (min_role, operator, backup) = match self.requirement() {
            Requirement::Nothing | Requirement::Token => (Some(Read), true, true),
            Requirement::Role(role) => (Some(role), false, self.allows_backup_role()),
            Requirement::RoleOrOperator(role) => (Some(role), true, self.allows_backup_role()),
            Requirement::Operator => (None, true, false),
            Requirement::ClusterAdmin => (None, false, false),
        };
        let tenant_roles =
            [Read, Write, Publish, Admin].into_iter().skip_while(move |role| Some(*role) != min_role);
        let any_token = matches!(self.requirement(), Requirement::Nothing | Requirement::Token);
        let others = [
            backup.then_some("backup"),
            (any_token || self.allows_gateway_role()).then_some("gateway"),
            (any_token || self.allows_namespaces_role()).then_some("namespaces"),
            operator.then_some("operator"),
            Some("cluster-admin"),
        ];
        tenant_roles.map(TenantRole::name).chain(others.into_iter().flatten())
    }

    /// Whether a paused group refuses this action. Existing sessions can still be kept alive and closed.
    pub(super) fn is_blocked_by_pause(self) -> bool {
        matches!(self, Self::Submit | Self::SubmitStream | Self::OpenSession | Self::Query | Self::LiveQuery)
    }
}
