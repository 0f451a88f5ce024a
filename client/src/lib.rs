//! The Rust client for Quorate. It discovers leaders, retries requests when that is safe, and pipelines commands.
//!
//! ```no_run
//! # async fn example() -> Result<(), quorate_client::ClientError> {
//! use quorate_client::{Client, Consistency, Outcome};
//!
//! let client = Client::connect(["10.0.0.1:7300", "10.0.0.2:7300", "10.0.0.3:7300"]).await?;
//! let counter = client.group("acme/counter");
//! let submitted = counter.submit("add 3").await?;
//! if let Outcome::Reply(reply) = submitted.outcome {
//!     println!("{reply:?} at index {}", submitted.position.index);
//! }
//! let queried = counter.query("get", Consistency::Linearizable).await?;
//! client.close().await;
//! # drop(queried); Ok(())
//! # }
//! ```
//!
//! A [`GroupHandle`] applies each command exactly once, resumes watches after failures, and manages consumers.
//! For a sharded group, [`GroupHandle::for_key`] adds the routing key.
//!
//! # Retries
//! The client retries a call until its [deadline](ClientConfig::deadline) if the request certainly had no effect:
//!
//! - The node refused the request because it is not the group's leader, is not ready, is overloaded, is shutting down
//!   or has no quorum.
//! - The client could not connect to the node.
//! - The node accepted the connection but did not respond to a health check, as happens with a suspended process.
//!
//! Reads and idempotent management calls are also retried after a lost response. Reads are hedged: if one node is slow,
//! the client sends the request to other nodes as well.
//!
//! [`GroupHandle::submit`] and a [`Session`] also retry a command after a lost response, because the group deduplicates
//! it. [`Client::submit`] does **not**: the call fails, and [`ClientError::outcome_unknown`] returns `true`.
//!
//! # Errors
//! A failed call returns a [`ClientError`]. In addition to the errors that each method lists, a call can fail because
//! its deadline expires, an argument is invalid, or the token is invalid or lacks permission. A management call that
//! fails may still have taken effect: see [`ClientError::outcome_unknown`].
//!
//! A plugin's rejection or trap is an [`Outcome`], not an error.
//!
//! # Authentication and TLS
//! Use [`Client::connect_with_token`] if the cluster requires tokens, and [`Client::connect_with_tls`] for TLS.
//! [`Client::replace_token`] and [`Client::replace_authorities`] rotate the token and the trusted CA certificates of a
//! running client and all its clones.
//!
//! An end user's JWT is passed like a token. It permits the commands, queries and live queries of a [`GroupHandle`].

#![deny(missing_docs)] // This crate is a public library.

mod access;
mod answer;
mod attempt;
mod attempt_error;
mod audit;
mod backups;
mod batch;
mod boxed;
mod client;
mod commands;
mod config;
mod connections;
mod credentials;
mod deletion;
mod endpoints;
mod error;
mod fast_path;
mod forks;
mod group;
mod groups;
mod imports;
mod issuers;
mod items;
mod key_support;
pub mod kv;
mod last_contact;
mod leaders;
mod message_grants;
mod monitor;
mod nodes;
mod outbox;
mod pipeline;
mod placement;
mod plugins;
mod ranges;
mod recovery;
mod renewals;
mod retry;
mod session;
mod tables;
mod transfer;
pub mod typed;
mod upgrade;
mod watch;
mod window;

pub use answer::{Consistency, Outcome, Queried, Submitted};
pub use attempt_error::never_processed;
pub use audit::{AuditWatch, Audited};
pub use backups::{Export, ExportPart};
pub use client::Client;
pub use config::ClientConfig;
pub use endpoints::{CallOutcome, EndpointWorker, ReceivedCall};
pub use error::ClientError;
pub use group::{Follow, FollowItem, GroupHandle, Live, LiveOptions, LiveState};
pub use imports::StateUpload;
pub use monitor::Monitor;
pub use pipeline::{Pipeline, Submission};
pub use plugins::UploadProgress;
pub use quorate_proto::endpoints::{ANSWER_BYTES_MAX, ENDPOINT_CONCURRENCY_MAX};
/// The stable error codes used in [`ClientError::reason`].
pub use quorate_proto::reason;
/// All messages of the gRPC API, including those of [`Monitor`].
pub use quorate_proto::v1;
/// A type re-exported unchanged from the gRPC API.
pub use quorate_proto::v1::{
    AuditRecord, BreakingChange, CatchUpResponse, ChangeMembersRequest, ChangeTenantRequest,
    CheckRowsResponse, ClusterVersionResponse, CreateGroupRequest, CreateTokenRequest, CreateTokenResponse,
    DescribeGroupResponse, Event, ExecutionCount, FinalizationBlocker, FinalizeClusterResponse,
    GetSecurityResponse, Group, GroupLimits, LeaderSeen, LimitMax, ListNodesResponse, MachineKind, Member,
    MemberRole, MemberSet, MemberStatus, MembersChange, NamespaceGrant, Node, NodeStatusResponse, NodeUse,
    Plugin, Position, Quotas, ReconfigureGroupRequest, ReconfigureGroupResponse, RecoverGroupResponse,
    Refusal, ReplicaRole, ReplicaState, ReplicaStatus, RowProblem, RowProblemKind, SecurityStep,
    SettingsChange, SnapshotGroupResponse, Tenant, Token, TokenRole, TransferGroupResponse, TrapKind,
    UnnamedClient, Upgrade, UpgradeDifference, UpgradeOutcome, VerifyUpgradeResponse,
};
/// A type of the backup and import calls, re-exported unchanged from the gRPC API.
pub use quorate_proto::v1::{
    BeginImportRequest, BeginImportResponse, BeginShardedImportRequest, BeginShardedImportResponse,
    ExportCatalogRequest, ExportCatalogResponse, ExportDescription, ExportRequest, ExportedEntry,
    ExportedToken, FinishImportResponse, FollowCursor, FollowGap, FollowRequest, FollowResponse,
    ImportedRange, ImportedTimer, LogEntries, LogPosition, PluginIdentity, UploadStateHeader,
    follow_response,
};
/// A type of the calls for sharded groups, re-exported unchanged from the gRPC API.
pub use quorate_proto::v1::{
    Bounds, FinishedResharding, ListRangesRequest, ListRangesResponse, MergeRangesRequest,
    MergeRangesResponse, Partitioning, Range, ReplaceRangeRequest, ReplaceRangeResponse, Resharding,
    ShardGroupRequest, ShardGroupResponse, Sharding, ShardingOptions, ShardingPolicy, SplitRangeRequest,
    SplitRangeResponse, StopReshardingRequest, StopReshardingResponse,
};
/// A type of the placement calls, re-exported unchanged from the gRPC API.
pub use quorate_proto::v1::{
    ClusterPlan, DrainMove, DrainPlan, DrainState, ExplainPlacementResponse, GroupPlacement, LeaderCount,
    LeaderTransfer, NodeHealth, NodeVerdict, PlacementAction, PlacementDecision, PlacementMode,
    PlacementMove, PlacementNode, PlacementNote, PlacementSettings, PlacementStatus, RebalancePlan,
    RebalanceScope, SetGroupPlacementRequest, SetGroupPlacementResponse, SetNodeLabelsRequest,
    SetNodeLabelsResponse, Spread,
};
pub use quorate_proto::v1::{
    ConfigChange, Consumer, ListConsumersResponse, ReloadNodeResponse, RetainedEvents,
};
/// A type of the calls for issuers, re-exported unchanged from the gRPC API.
pub use quorate_proto::v1::{
    CreateIssuerRequest, Issuer, IssuerSettings, RoleRule, SetIssuerKeysRequest, SignInProvider,
    SignInSettings,
};
/// A type of the calls for pending messages, re-exported unchanged from the gRPC API.
pub use quorate_proto::v1::{
    DropMessagesRequest, GetOutboxResponse, MessageBacklog, MessageGrant, MessageObstacle, MissingRange,
};
/// A type of the calls that read tables, re-exported unchanged from the gRPC API.
pub use quorate_proto::v1::{ScanTableRequest, ScanTableResponse, Table, TableIndex, TableRow};
pub use quorate_types::mask_tokens;
pub use ranges::RangeMap;
pub use session::{OnceCommand, Session};
pub use transfer::ResponseStream;
pub use watch::{EventStream, Watch, WatchItem, WatchOptions, WatchStart, Watched};

#[cfg(test)]
mod tests;
