//! A program written against the released Rust client, which names every public item and method. The test is
//! that it compiles.

use bytes::Bytes;
use futures::Stream;
use quorate_client::{
    AuditRecord, AuditWatch, Audited, ChangeTenantRequest, CreateTokenRequest, CreateTokenResponse,
    GetSecurityResponse, LimitMax, Quotas, Refusal, SecurityStep, Tenant, Token, TokenRole, UnnamedClient,
    never_processed,
};
use quorate_client::{
    ChangeMembersRequest, Client, ClientConfig, ClientError, Consistency, CreateGroupRequest,
    DescribeGroupResponse, Event, Group, GroupLimits, LeaderSeen, ListNodesResponse, MachineKind, Member,
    MemberRole, MemberSet, MemberStatus, MembersChange, Node, NodeStatusResponse, NodeUse, OnceCommand,
    Outcome, Pipeline, Plugin, Position, Queried, RecoverGroupResponse, ReplicaRole, ReplicaState,
    ReplicaStatus, Session, SnapshotGroupResponse, Submission, Submitted, TransferGroupResponse, TrapKind,
    Upgrade, UpgradeDifference, UpgradeOutcome, UploadProgress, VerifyUpgradeResponse, Watch, Watched,
};
use quorate_proto::v1::CheckpointMode;
use std::{collections::BTreeMap, error::Error, fmt::Debug, time::Duration};

fn assert_shareable<T: Send + Sync + Clone + Debug>() {}
fn assert_value_type<T: Send + Sync + Clone + Debug + PartialEq>() {}
fn assert_default<T: Default>() {}
fn assert_error<T: Error + Send + Sync + 'static>() {}
fn assert_stream<T: Stream<Item = Result<Watched, ClientError>> + Send + Unpin>() {}

/// Checks that a call can be spawned as a task. The future is never polled, so nothing connects.
fn assert_spawnable<T>(_: impl Future<Output = Result<T, ClientError>> + Send + 'static) {}

async fn connect() -> Result<Client, ClientError> {
    Client::connect(["10.0.0.1:7300"]).await?;
    Client::connect_with([String::from("10.0.0.1:7300")], ClientConfig::default()).await?;
    let config = ClientConfig {
        deadline: Duration::from_secs(1),
        upload_deadline: Duration::from_secs(1),
        attempt_time_min: Duration::from_secs(1),
        connect_timeout: Duration::from_secs(1),
        backoff_min: Duration::from_secs(1),
        backoff_max: Duration::from_secs(1),
        leader_wait_max: Duration::from_secs(1),
        keep_alive_interval: Duration::from_secs(1),
        keep_alive_timeout: Duration::from_secs(1),
        answer_bytes_max: 1,
        pipeline_commands_max: 1,
        ..ClientConfig::default()
    };
    let _: usize = config.pipeline_bytes_max;
    let client = Client::lazy(vec!["10.0.0.1:7300"], config)?;
    let _: &[String] = client.addresses();
    let _: &ClientConfig = client.config();
    Ok(client.with_config(config).with_deadline(Duration::from_secs(1)))
}

async fn use_groups(client: Client) -> Result<(), ClientError> {
    let submitted: Submitted = client.submit("acme/counter", "add 3").await?;
    let Submitted { position, outcome, fuel, repeated, .. } = submitted;
    let _: (Position, u64, bool) = (position, fuel, repeated);
    match outcome {
        Outcome::Reply(bytes) | Outcome::Rejection(bytes) => drop::<Bytes>(bytes),
        Outcome::Trapped { kind, message } => drop::<(TrapKind, String)>((kind, message)),
    }
    for consistency in [
        Consistency::Linearizable,
        Consistency::Lease,
        Consistency::Bounded { max_staleness: Duration::from_secs(1) },
        Consistency::Local,
    ] {
        let queried: Queried = client.query("acme/counter", vec![1_u8], consistency).await?;
        let Queried { applied, outcome, fuel, .. } = queried;
        let _: (u64, Outcome, u64) = (applied, outcome, fuel);
    }

    let mut pipeline: Pipeline = client.pipeline("acme/counter");
    let submission: Submission = pipeline.submit(Bytes::new()).await?;
    let _: Submitted = submission.await?;
    pipeline.finish().await;

    let mut watch: Watch = client.watch("acme/counter", ["added"]).await?;
    match watch.next().await.transpose()? {
        Some(Watched::Event(event)) => drop::<Event>(event),
        Some(Watched::Missed(events)) => assert_ne!(events, 0_u64),
        None => {}
    }
    Ok(())
}

async fn use_sessions(client: Client) -> Result<(), ClientError> {
    let session: Session = client.open_session("acme/counter", Duration::from_secs(60)).await?;
    let _: Submitted = session.submit(String::from("add 3")).await?;
    let mut command: OnceCommand = session.command("add 3").await;
    let _: u64 = command.sequence();
    let _: Submitted = command.submit().await?;
    let _: ((u64, u64), Duration) = (session.id(), session.timeout());
    session.keep_alive().await?;
    session.close().await
}

async fn use_plugins(client: Client) -> Result<(), ClientError> {
    let progress = |progress: UploadProgress| {
        let UploadProgress { sent_bytes, total_bytes, .. } = progress;
        assert!(sent_bytes <= total_bytes);
    };
    let plugin: Plugin = client.upload_plugin("acme/counter@1", vec![0_u8], progress).await?;
    let _: MachineKind = plugin.kind();
    let _: Vec<Plugin> = client.list_plugins(Some("acme")).await?;
    Ok(())
}

async fn manage_groups(client: Client) -> Result<(), ClientError> {
    let limits = GroupLimits { command_bytes_max: Some(1), ..Default::default() };
    let name = "acme/counter";
    let request = CreateGroupRequest {
        name: name.into(),
        plugin: "acme/counter@1".into(),
        limits: Some(limits),
        ..Default::default()
    };
    let _: Group = client.create_group(request).await?;
    let _: Vec<Group> = client.list_groups(None).await?;
    let _: DescribeGroupResponse = client.describe_group(name).await?;
    let described: DescribeGroupResponse = client.describe_group_at("10.0.0.1:7300", name).await?;
    let _: Option<ReplicaStatus> = described.replica;
    let _: SnapshotGroupResponse = client.snapshot_group(name).await?;
    let change = ChangeMembersRequest { name: name.into(), ..Default::default() };
    let _: Group = client.change_members(change).await?;
    let _: TransferGroupResponse = client.transfer_group(name, Some(2)).await?;
    client.set_priority(name, 2, 100).await?;
    let _: Group = client.upgrade_group(name, "acme/counter@2").await?;
    let _: VerifyUpgradeResponse = client.verify_upgrade(name, "acme/counter@2").await?;
    let _: Group = client.rollback_group(name).await?;
    let _: Group = client.cancel_upgrade(name).await?;
    client.unfreeze_group(name).await?;
    client.set_poison_policy(name, 3).await?;
    let _: Group = client.set_checkpoints(name, CheckpointMode::Background).await?;
    let _: RecoverGroupResponse = client.recover_group_at("10.0.0.1:7300", name, &[1]).await?;
    let _: u64 = client.delete_group(name).await?;
    Ok(())
}

async fn manage_nodes(client: Client) -> Result<(), ClientError> {
    let listed: ListNodesResponse = client.list_nodes().await?;
    let _: Vec<Node> = listed.nodes;
    client.set_node_use(1, NodeUse::Draining).await?;
    let _: NodeStatusResponse = client.node_status().await?;
    let _: NodeStatusResponse = client.node_status_at("10.0.0.1:7300").await?;
    Ok(())
}

async fn connect_securely() -> Result<Client, ClientError> {
    let config = ClientConfig { batches: false, ..ClientConfig::default() };
    Client::connect_with_token(["10.0.0.1:7300"], config, "token").await?;
    let client = Client::connect_with_tls(["10.0.0.1:7300"], config, b"PEM", Some("token")).await?;
    client.replace_token("token")?;
    client.replace_authorities(b"PEM")?;
    Ok(client.in_trace("traceparent", "tracestate"))
}

async fn manage_tenants(client: Client) -> Result<(), ClientError> {
    let _: Tenant = client.create_tenant("acme").await?;
    let _: Vec<Tenant> = client.list_tenants(Some("acme")).await?;
    let _: Tenant = client.change_tenant(ChangeTenantRequest::default()).await?;
    let _: Vec<Group> = client.list_groups_at("10.0.0.1:7300", Some("acme")).await?;
    client.pause_group("acme/counter", true).await?;
    client.delete_tenant("acme").await
}

async fn manage_access(client: Client) -> Result<(), ClientError> {
    let _: CreateTokenResponse = client.create_token(CreateTokenRequest::default()).await?;
    let _: Vec<Token> = client.list_tokens(Some("acme")).await?;
    let _: Option<Token> = client.caller().await?;
    let _: Token = client.change_token(1, TokenRole::Read).await?;
    client.revoke_token(1).await?;
    let _: GetSecurityResponse = client.security_at("10.0.0.1:7300").await?;
    client.set_security(SecurityStep::default()).await?;
    client.set_security_without(SecurityStep::default(), &[3]).await?;
    client.remove_node(3).await
}

async fn read_audit_log(client: Client) -> Result<(), ClientError> {
    let records: Vec<AuditRecord> = client.list_audit(Some("acme"), Some(10)).await?;
    let _: Vec<Refusal> = client.refusals_at("10.0.0.1:7300", Some("acme"), Some(10)).await?;
    let mut watch: AuditWatch = client.watch_audit_at("10.0.0.1:7300", Some("acme"), records.last()).await?;
    match watch.next().await? {
        Audited::Changed(record) => drop::<AuditRecord>(record),
        Audited::Refused(refusal) => drop::<Refusal>(refusal),
        Audited::Missed(count) => assert_ne!(count, 0_u64),
    }
    Ok(())
}

fn inspect_error(error: ClientError) -> bool {
    let unknown = error.outcome_unknown();
    let ClientError { code, reason, message, cause, cure, metadata, .. } = error;
    let _: (tonic::Code, [String; 4], Box<BTreeMap<String, String>>) =
        (code, [reason, message, cause, cure], metadata);
    unknown
}

#[test]
fn program_written_for_released_client_library_still_compiles() {
    assert_shareable::<Client>();
    assert_value_type::<(ClientConfig, Consistency, Outcome, Submitted, Queried)>();
    assert_value_type::<(Watched, UploadProgress, ClientError)>();
    assert_value_type::<(
        MemberRole,
        MemberSet,
        MemberStatus,
        Member,
        MembersChange,
        ReplicaRole,
        ReplicaState,
    )>();
    assert_value_type::<(LeaderSeen, Upgrade, UpgradeDifference, UpgradeOutcome)>();
    assert_default::<(ClientConfig, Consistency)>();
    assert_error::<ClientError>();
    assert_stream::<Watch>();
    assert_spawnable(connect());
    let client = Client::lazy(["10.0.0.1:7300"], ClientConfig::default()).expect("the address is valid");
    assert_spawnable(use_groups(client.clone()));
    assert_spawnable(use_sessions(client.clone()));
    assert_spawnable(use_plugins(client.clone()));
    assert_spawnable(manage_groups(client.clone()));
    assert_spawnable(manage_nodes(client.clone()));
    assert_spawnable(connect_securely());
    assert_spawnable(manage_tenants(client.clone()));
    assert_spawnable(manage_access(client.clone()));
    assert_spawnable(read_audit_log(client));
    assert_value_type::<(Audited, LimitMax, Quotas, UnnamedClient)>();
    let _: fn(&tonic::Status) -> bool = never_processed;
    let error = Client::lazy(["no address"], ClientConfig::default()).expect_err("the address is invalid");
    assert!(!inspect_error(error), "nothing was sent");
}
