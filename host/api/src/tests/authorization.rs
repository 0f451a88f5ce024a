//! Tests of authorization: the actions, data and quotas that a token gives its holder.

use super::{
    batches,
    test_server::{TEST_TIMEOUT, TestServer, serve, serve_with},
};
use crate::auth::FORWARDED_CLIENT_KEY;
use prost::Message;
use quorate_catalog::Action;
use quorate_end_to_end::{plain_http::send_request, wait};
use quorate_guests::Guest;
use quorate_proto::{
    peer::v1::{Hello, PassedOn},
    reason,
    v1::{
        self, SecurityStep, TokenRole, access_client::AccessClient, commands_client::CommandsClient,
        groups_client::GroupsClient, nodes_client::NodesClient, plugins_client::PluginsClient,
    },
};
use quorate_runtime::{Deadline, NodeConfig, on_behalf_of};
use quorate_types::GroupName;
use std::{collections::BTreeSet, time::Duration};
use tonic::{Request, Status, Streaming, metadata::MetadataValue, transport::Channel};
use tonic_types::StatusExt;

/// Wraps a message in a request that carries `token`, unless that is empty.
pub(super) fn with_token<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    if !token.is_empty() {
        let value = format!("Bearer {token}").parse().expect("a valid header value");
        request.metadata_mut().insert("authorization", value);
    }
    request
}

pub(super) fn reason_of(status: &Status) -> String {
    status.get_details_error_info().map_or_default(|info| info.reason)
}

/// Skips a stream's messages, and returns the error that ends it.
pub(super) async fn final_error<T>(stream: &mut Streaming<T>) -> Status {
    loop {
        match stream.message().await {
            Ok(message) => drop(message.expect("the stream ends with an error")),
            Err(status) => return status,
        }
    }
}

/// Returns the next message of an audit watch, skipping the node's own records of refused calls. The records
/// of earlier calls can arrive late, because they are streamed when they are written.
async fn next_change(
    stream: &mut Streaming<v1::WatchAuditResponse>,
) -> Option<v1::watch_audit_response::Message> {
    loop {
        let message = stream.message().await.expect("no error").expect("another message").message;
        if !matches!(message, Some(v1::watch_audit_response::Message::Refusal(_))) {
            return message;
        }
    }
}

/// A single-node cluster with the tenant `acme` and a cluster admin token.
pub(super) struct TenantCluster {
    pub(super) server: TestServer,
    pub(super) admin_token: String,
}

impl TenantCluster {
    pub(super) async fn start(groups: &[&str]) -> Self {
        Self::from_server(serve(groups).await).await
    }

    async fn from_server(server: TestServer) -> Self {
        let mut cluster = Self { server, admin_token: String::new() };
        cluster
            .access()
            .create_tenant(v1::CreateTenantRequest { name: "acme".to_owned() })
            .await
            .expect("created");
        cluster.admin_token = cluster.create_token("", TokenRole::Admin).await;
        cluster
    }

    fn access(&self) -> AccessClient<Channel> {
        AccessClient::new(self.server.channel.clone())
    }

    pub(super) async fn create_token(&self, tenant: &str, role: TokenRole) -> String {
        let grant = v1::NamespaceGrant { namespace: "dev".to_owned(), writable: true };
        let request = v1::CreateTokenRequest {
            name: "ada".to_owned(),
            tenant: tenant.to_owned(),
            role: role.into(),
            namespaces: if role == TokenRole::Namespaces { vec![grant] } else { Vec::new() },
            ..v1::CreateTokenRequest::default()
        };
        let created = self.access().create_token(with_token(request, &self.admin_token)).await;
        created.expect("the token is created").into_inner().text
    }

    /// Opens a separate connection.
    async fn connect(&self) -> Channel {
        let address = format!("http://{}", self.server.address);
        Channel::from_shared(address).expect("an address").connect().await.expect("the client connects")
    }

    pub(super) async fn change_quotas(&self, quotas: v1::Quotas) {
        let name = "acme".to_owned();
        let request =
            v1::ChangeTenantRequest { name, quotas: Some(quotas), ..v1::ChangeTenantRequest::default() };
        self.access()
            .change_tenant(with_token(request, &self.admin_token))
            .await
            .expect("the quotas are changed");
    }

    /// Makes the cluster list the addresses of clients that send no token, and checks that a client cannot
    /// forge a forwarded address.
    pub(super) async fn list_anonymous_clients(&self) {
        let request = v1::SetSecurityRequest { step: SecurityStep::Listed.into(), ..Default::default() };
        self.access()
            .set_security(with_token(request, &self.admin_token))
            .await
            .expect("the security step is set");
        let cluster = "test".to_owned();
        // A client can learn every field of the handshake except the data directory ID of a node.
        let hello = Hello { cluster, from: 9, to: 1, protocol_version: 1, folder: 7, ..Hello::default() };
        let forged = PassedOn { hello: Some(hello), from: "10.0.0.9:1".to_owned() }.encode_to_vec();
        let mut request = Request::new(v1::ListNodesRequest::default());
        request.metadata_mut().insert_bin(FORWARDED_CLIENT_KEY, MetadataValue::from_bytes(&forged));
        NodesClient::new(self.server.channel.clone()).list(request).await.expect("a list");
        let security =
            self.access().get_security(with_token(v1::GetSecurityRequest {}, &self.admin_token)).await;
        let clients = security.expect("an answer").into_inner().clients;
        let addresses: Vec<String> = clients.into_iter().map(|client| client.address).collect();
        assert_eq!(addresses, ["127.0.0.1"], "the forged address must be ignored");
    }

    pub(super) async fn require_tokens(&self) {
        let request = v1::SetSecurityRequest { step: SecurityStep::Required.into(), ..Default::default() };
        let refused = self
            .access()
            .set_security(request.clone())
            .await
            .expect_err("requiring tokens needs an admin token");
        assert_eq!(reason_of(&refused), reason::INVALID_ARGUMENT);
        self.access()
            .set_security(with_token(request, &self.admin_token))
            .await
            .expect("the security step is set");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_sees_only_its_own_objects_and_audit_records() {
    let cluster = TenantCluster::start(&["acme/a", "other/b"]).await;
    let token = cluster.create_token("acme", TokenRole::Admin).await;
    let mut groups = GroupsClient::new(cluster.server.channel.clone());
    let listed = groups.list(with_token(v1::ListGroupsRequest::default(), &token)).await.expect("a list");
    let names: Vec<String> = listed.into_inner().groups.into_iter().map(|group| group.name).collect();
    assert_eq!(names, ["acme/a"]);
    let mut nodes = NodesClient::new(cluster.server.channel.clone());
    let status = nodes.status(with_token(v1::NodeStatusRequest::default(), &token)).await.expect("a status");
    let replica_groups: Vec<String> =
        status.into_inner().replicas.into_iter().map(|item| item.group_name).collect();
    assert_eq!(replica_groups, ["acme/a"]);
    let listed = nodes.list(with_token(v1::ListNodesRequest::default(), &token)).await.expect("a list");
    assert!(listed.into_inner().nodes.iter().all(|node| node.engine.is_empty() && !node.address.is_empty()));
    // The error does not reveal whether another tenant's group exists.
    for name in ["other/b", "other/none", "quorate/catalog"] {
        let request = v1::DescribeGroupRequest { name: name.to_owned() };
        let refused = groups
            .describe(with_token(request, &token))
            .await
            .expect_err("the group belongs to another tenant");
        assert_eq!(reason_of(&refused), reason::PERMISSION_DENIED, "{name}");
    }
    let mut access = cluster.access();
    let quotas = Some(v1::Quotas { groups_max: Some(5), ..v1::Quotas::default() });
    let change =
        v1::ChangeTenantRequest { name: "acme".to_owned(), quotas: quotas.clone(), ..Default::default() };
    access.change_tenant(with_token(change, &cluster.admin_token)).await.expect("the quotas are changed");
    let tenants = access.list_tenants(with_token(v1::ListTenantsRequest::default(), &token)).await;
    let tenants = tenants.expect("a list").into_inner().tenants;
    let observed: Vec<_> =
        tenants.iter().map(|item| (item.name.as_str(), item.groups, &item.quotas)).collect();
    assert_eq!(observed, [("acme", 1, &quotas)], "the tenant sees its usage and quotas");
    let tokens = access.list_tokens(with_token(v1::ListTokensRequest::default(), &token)).await;
    let tokens = tokens.expect("a list").into_inner().tokens;
    assert!(tokens.len() == 1 && tokens[0].tenant == "acme", "{tokens:?}");
    // A tenant sees the actions of others on its groups, and the audit log shows who created the tenant.
    for name in ["acme/a", "other/b"] {
        let request = v1::SnapshotGroupRequest { name: name.to_owned() };
        groups.snapshot(with_token(request, &cluster.admin_token)).await.expect("the snapshot is taken");
    }
    let pause = v1::PauseGroupRequest { name: "acme/none".to_owned(), paused: true };
    access.pause_group(with_token(pause, &cluster.admin_token)).await.expect_err("no such group");
    let (name, plugin) = ("acme/a".to_owned(), "test/echo@1".to_owned());
    let upgrade = v1::UpgradeGroupRequest { name, plugin };
    let refused = groups.upgrade(with_token(upgrade, &token)).await.expect_err("the plugin is not shared");
    assert_eq!(reason_of(&refused), reason::PERMISSION_DENIED);
    let records = access.list_refusals(with_token(v1::ListRefusalsRequest::default(), &token)).await;
    let records = records.expect("a list").into_inner().refusals;
    let is_plugin_denial =
        |item: &v1::Refusal| item.method == "quorate.v1.Groups/Upgrade" && item.on == "test";
    assert!(records.iter().any(is_plugin_denial), "{records:?}");
    let records = records.iter().filter(|item| item.reason != reason::PERMISSION_DENIED);
    let observed = |item: &v1::Refusal| [&item.method, &item.on, &item.reason].map(String::clone);
    let expected = [
        ["quorate.v1.Access/PauseGroup", "acme/none", reason::GROUP_NOT_FOUND],
        ["quorate.v1.Groups/Snapshot", "acme/a", ""],
    ];
    let expected = BTreeSet::from(expected.map(|item| item.map(str::to_owned)));
    assert_eq!(records.map(observed).collect::<BTreeSet<_>>(), expected);
    let audit = access.list_audit(with_token(v1::ListAuditRequest::default(), &cluster.admin_token)).await;
    let audit = audit.expect("a list").into_inner().records;
    let created =
        audit.iter().find(|record| record.change == "tenant acme created").expect("the creation is audited");
    assert!(created.token == 0 && created.from.starts_with("127.0.0.1"), "{created:?}");

    let follow = async |after_index| {
        let request = v1::WatchAuditRequest { after_index, ..v1::WatchAuditRequest::default() };
        let stream = cluster.access().watch_audit(with_token(request, &token)).await;
        let mut stream = stream.expect("a stream").into_inner();
        let first = stream.message().await.expect("no error").expect("the first message");
        assert_eq!(first.message, None);
        stream
    };
    let mut observed = follow(0).await;
    for name in ["other/b", "acme/a"] {
        let pause = v1::PauseGroupRequest { name: name.to_owned(), paused: true };
        access.pause_group(with_token(pause, &cluster.admin_token)).await.expect("the group is paused");
    }
    let paused = next_change(&mut observed).await;
    let Some(v1::watch_audit_response::Message::Change(change)) = &paused else { panic!("{paused:?}") };
    assert_eq!(change.change, "group acme/a paused");
    let again = next_change(&mut follow(change.index - 1).await).await;
    assert_eq!(again, paused, "the watch resumes after the given index");

    let own = access.get_caller(with_token(v1::GetCallerRequest {}, &token)).await.expect("an answer");
    let own = own.into_inner().token.expect("the request carried a token");
    assert_eq!((own.tenant.as_str(), own.role()), ("acme", TokenRole::Admin));
    let anonymous = access.get_caller(v1::GetCallerRequest {}).await.expect("the cluster requires no token");
    assert_eq!(anonymous.into_inner().token, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn group_lookup_fails_with_invalid_token_if_tenant_was_deleted_after_authorization() {
    let cluster = TenantCluster::start(&[]).await;
    let (node, deadline) = (&cluster.server.node, Deadline::after(TEST_TIMEOUT));
    let token = cluster.create_token("acme", TokenRole::Read).await;
    let caller =
        node.authorizer.identify(Some(&token), None, Action::Query, deadline).await.expect("a valid token");
    let name: GroupName = "acme/later".parse().expect("a name");
    let allowed =
        node.authorizer.allow(&caller, Action::Query, name).expect("the group is in the token's tenant");
    cluster
        .access()
        .delete_tenant(v1::DeleteTenantRequest { name: "acme".to_owned() })
        .await
        .expect("deleted");
    let resolved = on_behalf_of(caller, node.routing.resolve(&allowed, deadline)).await.map(drop);
    assert_eq!(resolved.map_err(|error| error.reason()), Err(reason::TOKEN_INVALID));
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_cannot_discover_foreign_tokens() {
    let cluster = TenantCluster::start(&[]).await;
    let mut access = cluster.access();
    let create = v1::CreateTenantRequest { name: "other".to_owned() };
    access.create_tenant(with_token(create, &cluster.admin_token)).await.expect("created");
    let token = cluster.create_token("acme", TokenRole::Admin).await;
    cluster.create_token("other", TokenRole::Read).await;
    let listed = access.list_tokens(with_token(v1::ListTokensRequest::default(), &cluster.admin_token)).await;
    let listed = listed.expect("a list").into_inner().tokens;
    let foreign: Vec<u64> = listed.iter().filter(|item| item.tenant != "acme").map(|item| item.id).collect();
    assert_eq!(foreign.len(), 2, "the cluster's token and the other tenant's: {listed:?}");
    for id in foreign.into_iter().chain([99]) {
        let revoke = v1::RevokeTokenRequest { id };
        let refused =
            access.revoke_token(with_token(revoke, &token)).await.expect_err("the token is not the tenant's");
        assert_eq!(reason_of(&refused), reason::TOKEN_NOT_FOUND, "{id}");
    }
    let refusals = access.list_refusals(with_token(v1::ListRefusalsRequest::default(), &token)).await;
    let refusals = refusals.expect("a list").into_inner().refusals;
    assert!(!refusals.is_empty() && refusals.iter().all(|item| item.on == "the cluster"), "{refusals:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_authorized_actions_are_audited() {
    let cluster = TenantCluster::start(&[]).await;
    let token = cluster.create_token("acme", TokenRole::Admin).await;
    let mut groups = GroupsClient::new(cluster.server.channel.clone());
    let (name, plugin) = ("acme/none".to_owned(), "acme/none@1".to_owned());
    let (group, plugin_name) = (name.clone(), plugin.clone());
    let create =
        v1::CreateGroupRequest { name: group, plugin: plugin_name, ..v1::CreateGroupRequest::default() };
    groups.create(with_token(create, &token)).await.expect_err("there is no such plugin");
    let upgrade = v1::UpgradeGroupRequest { name, plugin };
    groups.upgrade(with_token(upgrade, &token)).await.expect_err("there is no such group");
    let headers = format!("authorization: Bearer {token}\r\n");
    let observed =
        send_request(&cluster.server.address, "PUT /v1/plugins/acme/none@1", &headers, b"no component").await;
    assert_eq!(observed.status, 400, "{observed:?}");

    let mut access = cluster.access();
    let refusals = access.list_refusals(with_token(v1::ListRefusalsRequest::default(), &token));
    let refusals = refusals.await.expect("a list").into_inner().refusals;
    let observed =
        |item: &v1::Refusal| [&item.actor, &item.method, &item.on, &item.reason].map(String::clone);
    let expected = [
        ["ada", "quorate.v1.Groups/Create", "acme/none", reason::PLUGIN_NOT_FOUND],
        ["ada", "quorate.v1.Groups/Upgrade", "acme/none", reason::GROUP_NOT_FOUND],
        ["ada", "quorate.v1.Plugins/Upload", "acme", reason::PLUGIN_NOT_WASM],
    ];
    let expected = BTreeSet::from(expected.map(|item| item.map(str::to_owned)));
    assert_eq!(refusals.iter().map(observed).collect::<BTreeSet<_>>(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn plugin_output_in_snapshot_error_is_hidden_from_operator_role_but_not_admin() {
    const PLUGIN_OUTPUT: &str = "order 7 of ada";
    // Saving fails only after a 777-byte command, so that the plugin passes the trial run at upload.
    let saves = "(call $answer (i32.load (i32.const 256)) (i32.const 512) (i32.const 14))";
    let guest = Guest::memory()
        .module(&format!(r#"(data (i32.const 512) "{PLUGIN_OUTPUT}")"#))
        .apply(
            "(if (i32.eq (local.get $len) (i32.const 777)) (then (i32.store (i32.const 256) (i32.const 1))))
            (call $ok (i32.const 0) (i32.const 0))",
        )
        .save(saves);
    let cluster = TenantCluster::start(&[]).await;
    cluster.server.upload("acme/keeper@1", &guest).await;
    let mut groups = GroupsClient::new(cluster.server.channel.clone());
    let (name, plugin) = ("acme/a".to_owned(), "acme/keeper@1".to_owned());
    let create = v1::CreateGroupRequest { name: name.clone(), plugin, ..v1::CreateGroupRequest::default() };
    groups.create(create).await.expect("the group is created");
    let submit =
        v1::SubmitRequest { group: name.clone(), command: vec![0_u8; 777].into(), ..Default::default() };
    CommandsClient::new(cluster.server.channel.clone()).submit(submit).await.expect("the command is applied");

    let operator = cluster.create_token("", TokenRole::Operator).await;
    for (token, is_visible) in [(&cluster.admin_token, true), (&operator, false)] {
        let snapshot = v1::SnapshotGroupRequest { name: name.clone() };
        let failed =
            groups.snapshot(with_token(snapshot, token)).await.expect_err("the plugin fails to save");
        assert_eq!(reason_of(&failed), reason::SNAPSHOT_FAILED);
        assert_eq!(failed.message().contains(PLUGIN_OUTPUT), is_visible, "{failed:?}");
        let set = Some(v1::MemberSet { voters: vec![1], ..v1::MemberSet::default() });
        let same = v1::ChangeMembersRequest { name: name.clone(), set, ..Default::default() };
        let group = groups.change_members(with_token(same, token)).await.expect("the members are unchanged");
        let alarms = group.into_inner().group.expect("the response includes the group").alarms;
        assert!(!alarms.is_empty(), "the failed snapshot raises an alarm");
        assert_eq!(alarms.iter().any(|alarm| alarm.what.contains(PLUGIN_OUTPUT)), is_visible, "{alarms:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lowered_connection_quota_refuses_only_new_connections() {
    const OPEN: u64 = 10;
    let cluster = TenantCluster::start(&["acme/a"]).await;
    let token = cluster.create_token("acme", TokenRole::Admin).await;
    let quotas = |connections_max| v1::Quotas {
        groups_max: Some(3),
        connections_max: Some(connections_max),
        ..v1::Quotas::default()
    };
    let submit = async |channel: &Channel| {
        let request =
            v1::SubmitRequest { group: "acme/a".to_owned(), command: "x".into(), ..Default::default() };
        CommandsClient::new(channel.clone()).submit(with_token(request, &token)).await
    };
    cluster.change_quotas(quotas(OPEN)).await;
    let mut open = Vec::new();
    for _ in 0..OPEN {
        let channel = cluster.connect().await;
        submit(&channel).await.expect("the connection is within the quota");
        open.push(channel);
    }
    cluster.change_quotas(quotas(OPEN / 2)).await;
    for channel in &open {
        submit(channel).await.expect("existing connections stay open");
    }
    let refused = submit(&cluster.connect().await).await.expect_err("the tenant is over its quota");
    assert_eq!(reason_of(&refused), reason::QUOTA_EXCEEDED);
    assert!(refused.message().contains("5 for connections"), "{refused:?}");
    let metadata = refused.get_details_error_info().expect("a reason").metadata;
    assert_eq!(metadata[reason::metadata::QUOTA], "connections");

    let tenant = wait::until("the tenant's connections are reported", async || {
        let request = with_token(v1::ListTenantsRequest::default(), &token);
        let listed = AccessClient::new(open[0].clone()).list_tenants(request).await;
        let tenant = listed.map_err(|status| status.to_string())?.into_inner().tenants.remove(0);
        if tenant.connections == Some(OPEN) { Ok(tenant) } else { Err(format!("{tenant:?}")) }
    })
    .await;
    let quotas = tenant.quotas.expect("the quotas were set");
    assert_eq!((tenant.groups, quotas.groups_max, quotas.connections_max), (1, Some(3), Some(OPEN / 2)));
}

#[tokio::test(flavor = "multi_thread")]
async fn open_streams_refuse_commands_for_paused_group_and_end_when_token_loses_permission() {
    // The node's copy of the permissions is always outdated, so every request refreshes it from the catalog.
    let configure = |config: &mut NodeConfig| config.rights_kept = Duration::from_millis(1);
    let cluster = TenantCluster::from_server(serve_with(&["acme/a"], configure).await).await;
    let token = cluster.create_token("acme", TokenRole::Write).await;
    let mut commands = CommandsClient::new(cluster.server.channel.clone());
    let group = || "acme/a".to_owned();
    let request = v1::WatchRequest { group: group(), ..Default::default() };
    let mut watch = commands.watch(with_token(request, &token)).await.expect("a stream").into_inner();
    watch.message().await.expect("no error").expect("started");
    // A second client has a token that expires during the test.
    let request = v1::CreateTokenRequest {
        name: "eve".to_owned(),
        tenant: "acme".to_owned(),
        role: TokenRole::Read.into(),
        valid_ms: 10_000,
        ..v1::CreateTokenRequest::default()
    };
    let created = cluster.access().create_token(with_token(request, &cluster.admin_token)).await;
    let expiring = created.expect("the token is created").into_inner().text;
    let request = v1::WatchRequest { group: group(), ..Default::default() };
    let expired = commands.watch(with_token(request, &expiring)).await;
    let mut expired = expired.expect("a stream").into_inner();
    let (send, requests) = tokio::sync::mpsc::unbounded_channel();
    let requests = tokio_stream::wrappers::UnboundedReceiverStream::new(requests);
    let command = |sequence| v1::SubmitStreamRequest {
        group: group(),
        sequence,
        command: "x".into(),
        ..Default::default()
    };
    send.send(command(1)).expect("the stream is open");
    let mut answers =
        commands.submit_stream(with_token(requests, &token)).await.expect("a stream").into_inner();
    let applied = |answer: Option<v1::SubmitStreamResponse>| match answer.expect("an answer").result {
        Some(v1::submit_stream_response::Result::Applied(_)) => String::new(),
        Some(v1::submit_stream_response::Result::Failure(failure)) => failure.reason,
        None => panic!("the response has no result"),
    };
    assert_eq!(applied(answers.message().await.expect("no error")), "");
    let batches = batches::BatchClient::open(&cluster.server, &token).await.expect("a stream");

    let pause = v1::PauseGroupRequest { name: group(), paused: true };
    cluster.access().pause_group(with_token(pause, &cluster.admin_token)).await.expect("the group is paused");
    send.send(command(2)).expect("the stream is open");
    assert_eq!(applied(answers.message().await.expect("no error")), reason::PAUSED);

    let tokens = v1::ListTokensRequest { tenant: "acme".to_owned() };
    let tokens =
        cluster.access().list_tokens(with_token(tokens, &cluster.admin_token)).await.expect("a list");
    let id = tokens.into_inner().tokens[0].id;
    let downgrade = v1::ChangeTokenRequest { id, role: TokenRole::Read.into(), namespaces: Vec::new() };
    cluster
        .access()
        .change_token(with_token(downgrade, &cluster.admin_token))
        .await
        .expect("the role is lowered");
    assert_eq!(reason_of(&final_error(&mut answers).await), reason::PERMISSION_DENIED);
    let revoke = v1::RevokeTokenRequest { id };
    cluster
        .access()
        .revoke_token(with_token(revoke, &cluster.admin_token))
        .await
        .expect("the token is revoked");
    // The read role still permits watches and queries, so these streams end only when their token is revoked
    // or expires.
    for status in
        [final_error(&mut watch).await, batches.final_error().await, final_error(&mut expired).await]
    {
        assert_eq!(reason_of(&status), reason::TOKEN_INVALID);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_ends_when_its_token_is_revoked() {
    let cluster = TenantCluster::start(&[]).await;
    let token = cluster.create_token("acme", TokenRole::Publish).await;
    // Only the header is sent, so the upload stays open.
    let reference = "acme/slow@1".to_owned();
    let header = v1::UploadPluginHeader { reference, size_bytes: 9, ..v1::UploadPluginHeader::default() };
    let (send, parts) = tokio::sync::mpsc::unbounded_channel();
    let part = Some(v1::upload_plugin_request::Part::Header(header));
    send.send(v1::UploadPluginRequest { part }).expect("the stream is open");
    let parts = tokio_stream::wrappers::UnboundedReceiverStream::new(parts);
    let mut plugins = PluginsClient::new(cluster.server.channel.clone());
    let uploading = plugins.upload(with_token(parts, &token));
    let revoking = async {
        let listed = v1::ListTokensRequest { tenant: "acme".to_owned() };
        let listed =
            cluster.access().list_tokens(with_token(listed, &cluster.admin_token)).await.expect("a list");
        let revoke = v1::RevokeTokenRequest { id: listed.into_inner().tokens[0].id };
        cluster
            .access()
            .revoke_token(with_token(revoke, &cluster.admin_token))
            .await
            .expect("the token is revoked");
    };
    let (uploaded, ()) = tokio::join!(uploading, revoking);
    assert_eq!(reason_of(&uploaded.expect_err("the token was revoked")), reason::TOKEN_INVALID);
    drop(send);
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_stream_authorizes_each_request() {
    let cluster = TenantCluster::start(&["acme/a", "other/b"]).await;
    let [reader, writer] = [TokenRole::Read, TokenRole::Write].map(|role| cluster.create_token("acme", role));
    let (reader, writer) = (reader.await, writer.await);
    cluster.require_tokens().await;
    let refused = batches::BatchClient::open(&cluster.server, "").await.map(drop).expect_err("no token");
    assert_eq!(reason_of(&refused), reason::TOKEN_MISSING);
    for (token, own) in [(reader, reason::PERMISSION_DENIED), (writer, "add")] {
        let mut client = batches::BatchClient::open(&cluster.server, &token).await.expect("a stream");
        let groups = [(0, "acme/a"), (1, "other/b"), (2, "other/none")];
        client.send(&groups, (0..3).map(|group| batches::command(group.into(), group, "add")));
        let answers = client.answers(3).await;
        let foreign = reason::PERMISSION_DENIED.to_owned();
        assert_eq!(answers, [(0, own.to_owned()), (1, foreign.clone()), (2, foreign)].into());
        let query = v1::BatchedQuery { sequence: 3, group: 0, request: "get".into(), ..Default::default() };
        client.send_query(query);
        assert_eq!(client.answers(1).await, [(3, "get".to_owned())].into());
        client.close().await.expect("no error");
    }
}
