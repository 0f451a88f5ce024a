//! Tests of authorization: the actions, data and quotas that a token gives its holder.

use super::{
    batches,
    served::{PATIENCE, Served, serve, serve_with},
};
use crate::auth::FORWARDED_CLIENT_KEY;
use prost::Message;
use quorate_catalog::Act;
use quorate_end_to_end::{plain_http::ask, wait};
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
    status.get_details_error_info().map(|info| info.reason).unwrap_or_default()
}

/// Skips a stream's messages, and returns the error that ends it.
async fn end<T>(stream: &mut Streaming<T>) -> Status {
    loop {
        match stream.message().await {
            Ok(message) => drop(message.expect("the stream ends with an error")),
            Err(status) => return status,
        }
    }
}

/// Returns the next message of an audit watch, skipping local audit records. Those of earlier calls can
/// arrive late, because they are streamed when they are written.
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
pub(super) struct Secured {
    pub(super) served: Served,
    pub(super) admin: String,
}

impl Secured {
    pub(super) async fn start(groups: &[&str]) -> Self {
        Self::of(serve(groups).await).await
    }

    async fn of(served: Served) -> Self {
        let mut secured = Self { served, admin: String::new() };
        secured
            .access()
            .create_tenant(v1::CreateTenantRequest { name: "acme".to_owned() })
            .await
            .expect("created");
        secured.admin = secured.token("", TokenRole::Admin).await;
        secured
    }

    fn access(&self) -> AccessClient<Channel> {
        AccessClient::new(self.served.channel.clone())
    }

    pub(super) async fn token(&self, tenant: &str, role: TokenRole) -> String {
        let request = v1::CreateTokenRequest {
            name: "ada".to_owned(),
            tenant: tenant.to_owned(),
            role: role.into(),
            ..v1::CreateTokenRequest::default()
        };
        let made = self.access().create_token(with_token(request, &self.admin)).await;
        made.expect("the token is created").into_inner().text
    }

    /// Opens a separate connection.
    async fn connect(&self) -> Channel {
        let address = format!("http://{}", self.served.address);
        Channel::from_shared(address).expect("an address").connect().await.expect("the client connects")
    }

    async fn change_quotas(&self, quotas: v1::Quotas) {
        let name = "acme".to_owned();
        let request =
            v1::ChangeTenantRequest { name, quotas: Some(quotas), ..v1::ChangeTenantRequest::default() };
        self.access().change_tenant(with_token(request, &self.admin)).await.expect("the quotas are changed");
    }

    /// Enables the listing of clients without a token, and checks that a client cannot forge a forwarded
    /// address.
    pub(super) async fn list_clients(&self) {
        let request = v1::SetSecurityRequest { step: SecurityStep::Listed.into(), ..Default::default() };
        self.access().set_security(with_token(request, &self.admin)).await.expect("the security step is set");
        let cluster = "test".to_owned();
        // A client can learn every field of the handshake except the data directory ID of a node.
        let hello = Hello { cluster, from: 9, to: 1, protocol_version: 1, folder: 7, ..Hello::default() };
        let shown = PassedOn { hello: Some(hello), from: "10.0.0.9:1".to_owned() }.encode_to_vec();
        let mut request = Request::new(v1::ListNodesRequest::default());
        request.metadata_mut().insert_bin(FORWARDED_CLIENT_KEY, MetadataValue::from_bytes(&shown));
        NodesClient::new(self.served.channel.clone()).list(request).await.expect("a list");
        let security = self.access().get_security(with_token(v1::GetSecurityRequest {}, &self.admin)).await;
        let clients = security.expect("an answer").into_inner().clients;
        let addresses: Vec<String> = clients.into_iter().map(|client| client.address).collect();
        assert_eq!(addresses, ["127.0.0.1"], "the forged address must be ignored");
    }

    pub(super) async fn require_tokens(&self) {
        let request = v1::SetSecurityRequest { step: SecurityStep::Required.into(), ..Default::default() };
        let refused =
            self.access().set_security(request.clone()).await.expect_err("requiring tokens needs an admin token");
        assert_eq!(reason_of(&refused), reason::INVALID_ARGUMENT);
        self.access().set_security(with_token(request, &self.admin)).await.expect("the security step is set");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_sees_its_own_names_alone() {
    let secured = Secured::start(&["acme/a", "other/b"]).await;
    let token = secured.token("acme", TokenRole::Admin).await;
    let mut groups = GroupsClient::new(secured.served.channel.clone());
    let listed = groups.list(with_token(v1::ListGroupsRequest::default(), &token)).await.expect("a list");
    let names: Vec<String> = listed.into_inner().groups.into_iter().map(|group| group.name).collect();
    assert_eq!(names, ["acme/a"]);
    let mut nodes = NodesClient::new(secured.served.channel.clone());
    let status = nodes.status(with_token(v1::NodeStatusRequest::default(), &token)).await.expect("a status");
    let held: Vec<String> = status.into_inner().replicas.into_iter().map(|one| one.group_name).collect();
    assert_eq!(held, ["acme/a"]);
    let listed = nodes.list(with_token(v1::ListNodesRequest::default(), &token)).await.expect("a list");
    assert!(listed.into_inner().nodes.iter().all(|node| node.engine.is_empty() && !node.address.is_empty()));
    // The error does not reveal whether another tenant's group exists.
    for name in ["other/b", "other/none", "quorate/catalog"] {
        let request = v1::DescribeGroupRequest { name: name.to_owned() };
        let refused = groups.describe(with_token(request, &token)).await.expect_err("the group belongs to another tenant");
        assert_eq!(reason_of(&refused), reason::PERMISSION_DENIED, "{name}");
    }
    let mut access = secured.access();
    let quotas = Some(v1::Quotas { groups_max: Some(5), ..v1::Quotas::default() });
    let change =
        v1::ChangeTenantRequest { name: "acme".to_owned(), quotas: quotas.clone(), ..Default::default() };
    access.change_tenant(with_token(change, &secured.admin)).await.expect("the quotas are changed");
    let tenants = access.list_tenants(with_token(v1::ListTenantsRequest::default(), &token)).await;
    let tenants = tenants.expect("a list").into_inner().tenants;
    let told: Vec<_> = tenants.iter().map(|one| (one.name.as_str(), one.groups, &one.quotas)).collect();
    assert_eq!(told, [("acme", 1, &quotas)], "the tenant sees its usage and quotas");
    let tokens = access.list_tokens(with_token(v1::ListTokensRequest::default(), &token)).await;
    let tokens = tokens.expect("a list").into_inner().tokens;
    assert!(tokens.len() == 1 && tokens[0].tenant == "acme", "{tokens:?}");
    // A tenant sees the actions of others on its groups, and the audit log shows who created the tenant.
    for name in ["acme/a", "other/b"] {
        let request = v1::SnapshotGroupRequest { name: name.to_owned() };
        groups.snapshot(with_token(request, &secured.admin)).await.expect("the snapshot is taken");
    }
    let pause = v1::PauseGroupRequest { name: "acme/none".to_owned(), paused: true };
    access.pause_group(with_token(pause, &secured.admin)).await.expect_err("no such group");
    let (name, plugin) = ("acme/a".to_owned(), "test/echo@1".to_owned());
    let upgrade = v1::UpgradeGroupRequest { name, plugin };
    let refused = groups.upgrade(with_token(upgrade, &token)).await.expect_err("the plugin is not shared");
    assert_eq!(reason_of(&refused), reason::PERMISSION_DENIED);
    let known = access.list_refusals(with_token(v1::ListRefusalsRequest::default(), &token)).await;
    let known = known.expect("a list").into_inner().refusals;
    let is_of_plugin = |one: &v1::Refusal| one.method == "quorate.v1.Groups/Upgrade" && one.on == "test";
    assert!(known.iter().any(is_of_plugin), "{known:?}");
    let known = known.iter().filter(|one| one.reason != reason::PERMISSION_DENIED);
    let told = |one: &v1::Refusal| [&one.method, &one.on, &one.reason].map(String::clone);
    let expected = [
        ["quorate.v1.Access/PauseGroup", "acme/none", reason::GROUP_NOT_FOUND],
        ["quorate.v1.Groups/Snapshot", "acme/a", ""],
    ];
    let expected = BTreeSet::from(expected.map(|one| one.map(str::to_owned)));
    assert_eq!(known.map(told).collect::<BTreeSet<_>>(), expected);
    let audit = access.list_audit(with_token(v1::ListAuditRequest::default(), &secured.admin)).await;
    let audit = audit.expect("a list").into_inner().records;
    let created = audit.iter().find(|record| record.change == "tenant acme created").expect("the creation is audited");
    assert!(created.token == 0 && created.from.starts_with("127.0.0.1"), "{created:?}");

    let follow = async |after_index| {
        let request = v1::WatchAuditRequest { after_index, ..v1::WatchAuditRequest::default() };
        let stream = secured.access().watch_audit(with_token(request, &token)).await;
        let mut stream = stream.expect("a stream").into_inner();
        let begun = stream.message().await.expect("no error").expect("the first message");
        assert_eq!(begun.message, None);
        stream
    };
    let mut told = follow(0).await;
    for name in ["other/b", "acme/a"] {
        let pause = v1::PauseGroupRequest { name: name.to_owned(), paused: true };
        access.pause_group(with_token(pause, &secured.admin)).await.expect("the group is paused");
    }
    let paused = next_change(&mut told).await;
    let Some(v1::watch_audit_response::Message::Change(change)) = &paused else { panic!("{paused:?}") };
    assert_eq!(change.change, "group acme/a paused");
    let again = next_change(&mut follow(change.index - 1).await).await;
    assert_eq!(again, paused, "the watch resumes after the given index");

    let own = access.get_caller(with_token(v1::GetCallerRequest {}, &token)).await.expect("an answer");
    let own = own.into_inner().token.expect("the request carried a token");
    assert_eq!((own.tenant.as_str(), own.role()), ("acme", TokenRole::Admin));
    let nobody = access.get_caller(v1::GetCallerRequest {}).await.expect("the cluster requires no token");
    assert_eq!(nobody.into_inner().token, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lookup_that_refreshes_the_catalog_notices_that_its_tenant_was_deleted() {
    let secured = Secured::start(&[]).await;
    let (node, deadline) = (&secured.served.node, Deadline::after(PATIENCE));
    let token = secured.token("acme", TokenRole::Read).await;
    let caller = node.authorizer.identify(Some(&token), None, Act::Query, deadline).await.expect("a valid token");
    let name: GroupName = "acme/later".parse().expect("a name");
    let allowed = node.authorizer.allow(&caller, Act::Query, name).expect("the group is in the token's tenant");
    secured
        .access()
        .delete_tenant(v1::DeleteTenantRequest { name: "acme".to_owned() })
        .await
        .expect("deleted");
    let resolved = on_behalf_of(caller, node.routing.resolve(&allowed, deadline)).await.map(drop);
    assert_eq!(resolved.map_err(|error| error.reason()), Err(reason::TOKEN_INVALID));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_does_not_learn_which_tokens_others_have() {
    let secured = Secured::start(&[]).await;
    let mut access = secured.access();
    let create = v1::CreateTenantRequest { name: "other".to_owned() };
    access.create_tenant(with_token(create, &secured.admin)).await.expect("created");
    let token = secured.token("acme", TokenRole::Admin).await;
    secured.token("other", TokenRole::Read).await;
    let listed = access.list_tokens(with_token(v1::ListTokensRequest::default(), &secured.admin)).await;
    let listed = listed.expect("a list").into_inner().tokens;
    let foreign: Vec<u64> = listed.iter().filter(|one| one.tenant != "acme").map(|one| one.id).collect();
    assert_eq!(foreign.len(), 2, "the cluster's token and the other tenant's: {listed:?}");
    for id in foreign.into_iter().chain([99]) {
        let revoke = v1::RevokeTokenRequest { id };
        let refused = access.revoke_token(with_token(revoke, &token)).await.expect_err("the token is not the tenant's");
        assert_eq!(reason_of(&refused), reason::TOKEN_NOT_FOUND, "{id}");
    }
    let refusals = access.list_refusals(with_token(v1::ListRefusalsRequest::default(), &token)).await;
    let refusals = refusals.expect("a list").into_inner().refusals;
    assert!(!refusals.is_empty() && refusals.iter().all(|one| one.on == "the cluster"), "{refusals:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_somebody_who_may_tries_in_vain_is_written_down() {
    let secured = Secured::start(&[]).await;
    let token = secured.token("acme", TokenRole::Admin).await;
    let mut groups = GroupsClient::new(secured.served.channel.clone());
    let (name, plugin) = ("acme/none".to_owned(), "acme/none@1".to_owned());
    let (group, asked) = (name.clone(), plugin.clone());
    let create = v1::CreateGroupRequest { name: group, plugin: asked, ..v1::CreateGroupRequest::default() };
    groups.create(with_token(create, &token)).await.expect_err("there is no such plugin");
    let upgrade = v1::UpgradeGroupRequest { name, plugin };
    groups.upgrade(with_token(upgrade, &token)).await.expect_err("there is no such group");
    let shown = format!("authorization: Bearer {token}\r\n");
    let told = ask(&secured.served.address, "PUT /v1/plugins/acme/none@1", &shown, b"no component").await;
    assert_eq!(told.status, 400, "{told:?}");

    let mut access = secured.access();
    let refusals = access.list_refusals(with_token(v1::ListRefusalsRequest::default(), &token));
    let refusals = refusals.await.expect("a list").into_inner().refusals;
    let told = |one: &v1::Refusal| [&one.actor, &one.method, &one.on, &one.reason].map(String::clone);
    let expected = [
        ["ada", "quorate.v1.Groups/Create", "acme/none", reason::PLUGIN_NOT_FOUND],
        ["ada", "quorate.v1.Groups/Upgrade", "acme/none", reason::GROUP_NOT_FOUND],
        ["ada", "quorate.v1.Plugins/Upload", "acme", reason::PLUGIN_NOT_WASM],
    ];
    let expected = BTreeSet::from(expected.map(|one| one.map(str::to_owned)));
    assert_eq!(refusals.iter().map(told).collect::<BTreeSet<_>>(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_is_not_told_what_a_plugin_says_when_it_is_to_save() {
    const SAID: &str = "order 7 of ada";
    // Saving fails only after a 777-byte command, so that the plugin passes the trial run at upload.
    let saves = "(call $answer (i32.load (i32.const 256)) (i32.const 512) (i32.const 14))";
    let keeper = Guest::memory()
        .module(&format!(r#"(data (i32.const 512) "{SAID}")"#))
        .apply(
            "(if (i32.eq (local.get $len) (i32.const 777)) (then (i32.store (i32.const 256) (i32.const 1))))
            (call $ok (i32.const 0) (i32.const 0))",
        )
        .save(saves);
    let secured = Secured::start(&[]).await;
    secured.served.upload("acme/keeper@1", &keeper).await;
    let mut groups = GroupsClient::new(secured.served.channel.clone());
    let (name, plugin) = ("acme/a".to_owned(), "acme/keeper@1".to_owned());
    let create = v1::CreateGroupRequest { name: name.clone(), plugin, ..v1::CreateGroupRequest::default() };
    groups.create(create).await.expect("the group is created");
    let submit =
        v1::SubmitRequest { group: name.clone(), command: vec![0_u8; 777].into(), ..Default::default() };
    CommandsClient::new(secured.served.channel.clone()).submit(submit).await.expect("the command is applied");

    let operator = secured.token("", TokenRole::Operator).await;
    for (token, is_told) in [(&secured.admin, true), (&operator, false)] {
        let snapshot = v1::SnapshotGroupRequest { name: name.clone() };
        let failed = groups.snapshot(with_token(snapshot, token)).await.expect_err("the plugin fails to save");
        assert_eq!(reason_of(&failed), reason::SNAPSHOT_FAILED);
        assert_eq!(failed.message().contains(SAID), is_told, "{failed:?}");
        let set = Some(v1::MemberSet { voters: vec![1], ..v1::MemberSet::default() });
        let same = v1::ChangeMembersRequest { name: name.clone(), set, ..Default::default() };
        let group = groups.change_members(with_token(same, token)).await.expect("the members are unchanged");
        let alarms = group.into_inner().group.expect("the response includes the group").alarms;
        assert!(!alarms.is_empty(), "the failed snapshot raises an alarm");
        assert_eq!(alarms.iter().any(|alarm| alarm.what.contains(SAID)), is_told, "{alarms:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_sees_what_it_has_and_may_have_and_a_lower_quota_of_connections_closes_none() {
    const OPEN: u64 = 10;
    let secured = Secured::start(&["acme/a"]).await;
    let token = secured.token("acme", TokenRole::Admin).await;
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
    secured.change_quotas(quotas(OPEN)).await;
    let mut open = Vec::new();
    for _ in 0..OPEN {
        let channel = secured.connect().await;
        submit(&channel).await.expect("the connection is within the quota");
        open.push(channel);
    }
    secured.change_quotas(quotas(OPEN / 2)).await;
    for channel in &open {
        submit(channel).await.expect("existing connections stay open");
    }
    let refused = submit(&secured.connect().await).await.expect_err("the tenant is over its quota");
    assert_eq!(reason_of(&refused), reason::QUOTA_EXCEEDED);
    assert!(refused.message().contains("5 for connections"), "{refused:?}");
    let told = refused.get_details_error_info().expect("a reason").metadata;
    assert_eq!(told[reason::metadata::QUOTA], "connections");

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
async fn streams_end_once_their_token_may_not_do_them_and_a_pause_refuses_commands() {
    // The node's copy of the permissions is always outdated, so every request refreshes it from the catalog.
    let is_old = |config: &mut NodeConfig| config.rights_kept = Duration::from_millis(1);
    let secured = Secured::of(serve_with(&["acme/a"], is_old).await).await;
    let token = secured.token("acme", TokenRole::Write).await;
    let mut commands = CommandsClient::new(secured.served.channel.clone());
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
    let made = secured.access().create_token(with_token(request, &secured.admin)).await;
    let expiring = made.expect("the token is created").into_inner().text;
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
    let batches = batches::Client::open(&secured.served, &token).await.expect("a stream");

    let pause = v1::PauseGroupRequest { name: group(), paused: true };
    secured.access().pause_group(with_token(pause, &secured.admin)).await.expect("the group is paused");
    send.send(command(2)).expect("the stream is open");
    assert_eq!(applied(answers.message().await.expect("no error")), reason::PAUSED);

    let tokens = v1::ListTokensRequest { tenant: "acme".to_owned() };
    let tokens = secured.access().list_tokens(with_token(tokens, &secured.admin)).await.expect("a list");
    let id = tokens.into_inner().tokens[0].id;
    let weaken = v1::ChangeTokenRequest { id, role: TokenRole::Read.into() };
    secured.access().change_token(with_token(weaken, &secured.admin)).await.expect("the role is lowered");
    assert_eq!(reason_of(&end(&mut answers).await), reason::PERMISSION_DENIED);
    let revoke = v1::RevokeTokenRequest { id };
    secured.access().revoke_token(with_token(revoke, &secured.admin)).await.expect("the token is revoked");
    // The read role still permits watches and queries, so these streams end only with their token.
    for end in [end(&mut watch).await, batches.ended().await, end(&mut expired).await] {
        assert_eq!(reason_of(&end), reason::TOKEN_INVALID);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_ends_once_its_token_is_revoked() {
    let secured = Secured::start(&[]).await;
    let token = secured.token("acme", TokenRole::Publish).await;
    // Only the header is sent, so the upload stays open.
    let reference = "acme/slow@1".to_owned();
    let header = v1::UploadPluginHeader { reference, size_bytes: 9, ..v1::UploadPluginHeader::default() };
    let (send, parts) = tokio::sync::mpsc::unbounded_channel();
    let part = Some(v1::upload_plugin_request::Part::Header(header));
    send.send(v1::UploadPluginRequest { part }).expect("the stream is open");
    let parts = tokio_stream::wrappers::UnboundedReceiverStream::new(parts);
    let mut plugins = PluginsClient::new(secured.served.channel.clone());
    let uploading = plugins.upload(with_token(parts, &token));
    let revoking = async {
        let listed = v1::ListTokensRequest { tenant: "acme".to_owned() };
        let listed = secured.access().list_tokens(with_token(listed, &secured.admin)).await.expect("a list");
        let revoke = v1::RevokeTokenRequest { id: listed.into_inner().tokens[0].id };
        secured.access().revoke_token(with_token(revoke, &secured.admin)).await.expect("the token is revoked");
    };
    let (uploaded, ()) = tokio::join!(uploading, revoking);
    assert_eq!(reason_of(&uploaded.expect_err("the token was revoked")), reason::TOKEN_INVALID);
    drop(send);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_many_callers_ask_on_one_stream_is_decided_one_by_one() {
    let secured = Secured::start(&["acme/a", "other/b"]).await;
    let [reader, writer] = [TokenRole::Read, TokenRole::Write].map(|role| secured.token("acme", role));
    let (reader, writer) = (reader.await, writer.await);
    secured.require_tokens().await;
    let refused = batches::Client::open(&secured.served, "").await.map(drop).expect_err("no token");
    assert_eq!(reason_of(&refused), reason::TOKEN_MISSING);
    for (token, own) in [(reader, reason::PERMISSION_DENIED), (writer, "add")] {
        let mut client = batches::Client::open(&secured.served, &token).await.expect("a stream");
        let groups = [(0, "acme/a"), (1, "other/b"), (2, "other/none")];
        client.send(&groups, (0..3).map(|group| batches::command(group.into(), group, "add")));
        let answers = client.answers(3).await;
        let foreign = reason::PERMISSION_DENIED.to_owned();
        assert_eq!(answers, [(0, own.to_owned()), (1, foreign.clone()), (2, foreign)].into());
        let query = v1::BatchedQuery { sequence: 3, group: 0, request: "get".into(), ..Default::default() };
        client.ask(query);
        assert_eq!(client.answers(1).await, [(3, "get".to_owned())].into());
        client.end().await.expect("no error");
    }
}
