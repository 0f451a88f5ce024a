//! Tests of the conversion of errors to gRPC statuses and stream failures.

use crate::ApiError;
use quorate_proto::{errors, reason};
use quorate_runtime::{LeaderHint, RequestError};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;
use tonic::{Code, Status};
use tonic_types::StatusExt;

fn examples() -> Vec<ApiError> {
    let group = GroupId(7);
    let text = || "text".to_owned();
    let requests = [
        RequestError::NotLeader { group, leader: None },
        RequestError::GroupNotFound { name: text() },
        RequestError::GroupNotReady { group, detail: text() },
        RequestError::ReplicaFailed { group, detail: text() },
        RequestError::PluginNotFound { reference: text() },
        RequestError::NodeNotFound { node: NodeId(1) },
        RequestError::RecoveryRefused { name: "a/b".parse().expect("a name"), detail: text() },
        RequestError::NameTaken { name: "a/b".parse().expect("a name") },
        RequestError::VersionTaken { reference: "a/b@1".parse().expect("a reference") },
        RequestError::PluginInUse { reference: text(), group: text() },
        RequestError::CommandTooLarge { group, bytes: 2, bytes_max: 1 },
        RequestError::RequestTooLarge { group, bytes: 2, bytes_max: 1 },
        RequestError::Overloaded { queue: "the inbox" },
        RequestError::NoQuorum { group, detail: "nothing came", waited: Duration::from_secs(1) },
        RequestError::DeadlineExceeded { waiting_for: text(), waited: Duration::from_secs(1) },
        RequestError::OutcomeUnknown { group, detail: "it was lost" },
        RequestError::PluginRefused { kind: errors::PLUGIN_NOT_WASM, detail: text(), remedy: "text" },
        RequestError::InvalidArgument { argument: "field", detail: text() },
        RequestError::NotEnoughNodes { wanted: 3, available: 1, detail: text() },
        RequestError::CatalogRefused { detail: text() },
        RequestError::StorageFull { node: NodeId(1), detail: text() },
        RequestError::StorageStalled { node: NodeId(1) },
        RequestError::StorageFailed { node: NodeId(1), detail: text() },
        RequestError::DirectoryLost { node: NodeId(3), reported_by: NodeId(1) },
        RequestError::DirectoryDuplicated { node: NodeId(3), reported_by: NodeId(1) },
        RequestError::QueryFailed { detail: text() },
        RequestError::ShuttingDown,
        RequestError::Internal { detail: text() },
    ];
    let name = "no".parse::<quorate_types::GroupName>().expect_err("the name is invalid");
    let mut examples: Vec<ApiError> = requests.into_iter().map(ApiError::from).collect();
    examples.extend([
        ApiError::InvalidName { field: "name", error: name },
        ApiError::MessageTooLarge { is_query: true, bytes_max: 1 },
        ApiError::MessageTooLarge { is_query: false, bytes_max: 1 },
        ApiError::EarlierCommandFailed,
        ApiError::ResponseLost { detail: text() },
        ApiError::NoLeader { waited: Duration::from_secs(1) },
        ApiError::OriginRefused { subject: text() },
        ApiError::InvalidUpload { detail: text() },
        ApiError::NoTables { name: "a/b".parse().expect("a name"), detail: text() },
        ApiError::TableNotFound { name: "a/b".parse().expect("a name"), missing: text() },
    ]);
    examples
}

#[test]
fn every_error_has_documented_reason_cause_and_remedy() {
    for error in examples() {
        let status = Status::from(error.clone());
        let info = status.get_details_error_info().expect("an ErrorInfo");
        assert!(reason::ALL.contains(&info.reason.as_str()), "{} is not documented", info.reason);
        assert_eq!(info.domain, reason::DOMAIN);
        for key in [reason::metadata::CAUSE, reason::metadata::CURE] {
            assert!(info.metadata.get(key).is_some_and(|text| !text.is_empty()), "{}: {key}", info.reason);
        }
        assert_ne!(
            status.code(),
            Code::Unknown,
            "{} has no gRPC code, so only the command line may report it",
            info.reason
        );
        assert!(!status.message().is_empty());

        let failure = error.to_failure();
        assert_eq!(failure.code, u32::try_from(i32::from(status.code())).expect("small"));
        assert_eq!((failure.message.as_str(), failure.reason), (status.message(), info.reason));
        assert_eq!(failure.metadata, info.metadata);
    }
}

#[test]
fn not_leader_metadata_names_the_leader() {
    let leader = LeaderHint { node: NodeId(3), address: "three:7300".to_owned() };
    let status =
        Status::from(ApiError::from(RequestError::NotLeader { group: GroupId(7), leader: Some(leader) }));
    assert_eq!(status.code(), Code::Unavailable);
    let metadata = status.get_details_error_info().expect("an ErrorInfo").metadata;
    assert_eq!(metadata.get(reason::metadata::LEADER_NODE).map(String::as_str), Some("3"));
    assert_eq!(metadata.get(reason::metadata::LEADER_ADDRESS).map(String::as_str), Some("three:7300"));
}

#[test]
fn unknown_outcome_has_a_code_that_clients_do_not_retry() {
    let status =
        Status::from(ApiError::from(RequestError::OutcomeUnknown { group: GroupId(7), detail: "lost" }));
    assert_eq!(status.code(), Code::Aborted);
}

#[test]
fn quota_error_metadata_names_quota_and_limit() {
    let exceeded =
        RequestError::QuotaExceeded { quota: "groups".to_owned(), max: Some(3), detail: "text".to_owned() };
    let metadata = ApiError::from(exceeded).to_failure().metadata;
    let value = |key: &str| metadata.get(key).map(String::as_str);
    assert_eq!(value(reason::metadata::QUOTA), Some("groups"));
    assert_eq!(value(reason::metadata::QUOTA_MAX), Some("3"));
}

#[test]
fn errors_call_the_catalog_by_its_name() {
    let error = RequestError::NotLeader { group: GroupId::CATALOG, leader: None };
    assert!(error.to_string().starts_with("this node is not the leader of the catalog"), "{error}");
}
