//! Calls every method with every role, over both gRPC and HTTP.

use super::rights::{Secured, reason_of, with_token};
use crate::http::methods::{METHODS, accepts_json};
use bytes::Buf;
use prost::Message;
use prost_types::FileDescriptorSet;
use quorate_catalog::{Act, Needs, TenantRole};
use quorate_end_to_end::plain_http::ask;
use quorate_proto::{
    reason,
    v1::{self, TokenRole},
};
use std::collections::BTreeSet;
use tonic::{
    Code, Status,
    client::Grpc,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    codegen::http::uri::PathAndQuery,
};

/// The pseudo-method of `/metrics`, which exists only over HTTP.
const METRICS: &str = "metrics";

/// The HTTP routes that map to a gRPC method: the OpenAPI path, a request that completes immediately, and the
/// action.
const OF_HTTP: [(&str, &str, Act); 7] = [
    ("/v1/groups/{tenant}/{group}/commands", "POST /v1/groups/acme/none/commands", Act::Submit),
    ("/v1/groups/{tenant}/{group}/queries", "POST /v1/groups/acme/none/queries", Act::Query),
    ("/v1/groups/{tenant}/{group}/events", "GET /v1/groups/acme/none/events", Act::Watch),
    ("/v1/groups/{tenant}/{group}/sessions", "POST /v1/groups/acme/none/sessions", Act::OpenSession),
    (
        "/v1/groups/{tenant}/{group}/sessions/{session}",
        "DELETE /v1/groups/acme/none/sessions/1.1",
        Act::CloseSession,
    ),
    ("/v1/plugins/{tenant}/{plugin}", "PUT /v1/plugins/acme/none@1", Act::UploadPlugin),
    ("/v1/audit", "GET /v1/audit?unknown", Act::WatchAudit),
];
/// The HTTP routes that map to no gRPC method. All are public except `/metrics`, which has its own action.
const OF_HTTP_ALONE: [&str; 4] = ["/metrics", "/healthz", "/readyz", "/openapi.json"];

/// The actions that the backup role permits beyond those of any token. Repeated here, so that widening the
/// role fails a test.
const FOR_BACKUPS: [Act; 17] = [
    Act::ListRanges,
    Act::ExportGroup,
    Act::FollowLogs,
    Act::ExportCatalog,
    Act::DownloadPlugin,
    Act::ListGroups,
    Act::DescribeGroup,
    Act::ListPlugins,
    Act::ListTenants,
    Act::ListProblems,
    Act::SearchGroups,
    Act::ListReplicas,
    Act::ListBackups,
    Act::RecordBackup,
    Act::SearchPlugins,
    Act::SearchTenants,
    Act::NodeReport,
];

/// A codec that sends an empty message and discards every response.
#[derive(Clone, Copy)]
struct Empty;

impl Codec for Empty {
    type Encode = ();
    type Decode = ();
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Empty {
    type Item = ();
    type Error = Status;

    fn encode(&mut self, (): (), _: &mut EncodeBuf<'_>) -> Result<(), Status> {
        Ok(())
    }
}

impl Decoder for Empty {
    type Item = ();
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
        message.advance(message.remaining());
        Ok(Some(()))
    }
}

/// Returns every method in the service descriptors, as `package.Service/Method`.
fn methods() -> BTreeSet<String> {
    let sets = [
        v1::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let files =
        sets.iter().flat_map(|set| FileDescriptorSet::decode(*set).expect("the compiled-in descriptors are valid").file);
    let mut methods = BTreeSet::new();
    for file in files {
        for service in &file.service {
            let of = |method: &str| format!("{}.{}/{method}", file.package(), service.name());
            methods.extend(service.method.iter().map(|method| of(method.name())));
        }
    }
    methods
}

impl Secured {
    /// Calls a method with an empty message over gRPC and HTTP. Returns the error reason if authentication or
    /// authorization fails.
    async fn denied(&self, method: &str, token: &str) -> Option<String> {
        if method == METRICS {
            return self.denied_over_http(&format!("GET /{METRICS}"), token).await;
        }
        let denied = self.denied_over_grpc(method, token).await;
        let path = format!("/{method}");
        if METHODS.all().any(|(known, method)| *known == path && accepts_json(method)) {
            let over_http = self.denied_over_http(&format!("POST {path}"), token).await;
            assert_eq!(over_http, denied, "left: {method} over HTTP, right: over gRPC");
        }
        denied
    }

    async fn denied_over_http(&self, first: &str, token: &str) -> Option<String> {
        let token =
            if token.is_empty() { String::new() } else { format!("authorization: Bearer {token}\r\n") };
        let headers = format!("content-type: application/json\r\n{token}");
        let told = ask(&self.served.address, first, &headers, b"").await;
        assert_eq!(told.header("www-authenticate").is_some(), told.status == 401, "{told:?}");
        let error = || serde_json::from_str::<serde_json::Value>(&told.body).expect("JSON");
        matches!(told.status, 401 | 403).then(|| error()["reason"].as_str().expect("a reason").to_owned())
    }

    async fn denied_over_grpc(&self, method: &str, token: &str) -> Option<String> {
        let mut client = Grpc::new(self.served.channel.clone());
        client.ready().await.expect("the channel is ready");
        let path = format!("/{method}").parse::<PathAndQuery>().expect("a path");
        let answered = async {
            let answers = client.server_streaming(with_token((), token), path, Empty).await?;
            answers.into_inner().message().await
        };
        let status = answered.await.err()?;
        let is_of_rights = matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied);
        is_of_rights.then(|| reason_of(&status))
    }
}

/// A token for every role. The cluster admin's token is in `cluster`.
struct Tokens<'a> {
    secured: &'a Secured,
    of_tenant: Vec<(TenantRole, String)>,
    operator: String,
    tenant_backup: String,
    cluster_backup: String,
}

impl<'a> Tokens<'a> {
    async fn of(secured: &'a Secured) -> Self {
        let mut of_tenant = Vec::new();
        for (role, name) in [
            (TokenRole::Read, TenantRole::Read),
            (TokenRole::Write, TenantRole::Write),
            (TokenRole::Publish, TenantRole::Publish),
            (TokenRole::Admin, TenantRole::Admin),
        ] {
            of_tenant.push((name, secured.token("acme", role).await));
        }
        let operator = secured.token("", TokenRole::Operator).await;
        let tenant_backup = secured.token("acme", TokenRole::Backup).await;
        let cluster_backup = secured.token("", TokenRole::Backup).await;
        Self { secured, of_tenant, operator, tenant_backup, cluster_backup }
    }

    /// Returns the name and token of each kind of caller, with the reason why `action` must be denied to it,
    /// if any.
    fn verdicts(&self, act: Act) -> Vec<(String, &str, Option<&'static str>)> {
        let needs = act.needs();
        let refused = |may: bool| (!may).then_some(reason::PERMISSION_DENIED);
        let missing = (needs != Needs::Nothing).then_some(reason::TOKEN_MISSING);
        let mut all = vec![("somebody without a token".to_owned(), "", missing)];
        for (role, token) in &self.of_tenant {
            let may = match needs {
                Needs::Nothing | Needs::Token => true,
                Needs::Role(least) | Needs::RoleOrOperator(least) => *role >= least,
                Needs::Operator | Needs::ClusterAdmin => false,
            };
            // The empty request has no tenant, which means the cluster, so tenant tokens are denied these
            // actions.
            let may = may && !matches!(act, Act::CreateToken | Act::RecordBackup);
            all.push((role.to_string(), token.as_str(), refused(may)));
        }
        let may = !matches!(needs, Needs::Role(_) | Needs::ClusterAdmin);
        all.push(("operator".to_owned(), self.operator.as_str(), refused(may)));
        let may = matches!(needs, Needs::Nothing | Needs::Token) || FOR_BACKUPS.contains(&act);
        all.push((
            "backup of a tenant".to_owned(),
            self.tenant_backup.as_str(),
            refused(may && act != Act::RecordBackup),
        ));
        all.push(("backup of the cluster".to_owned(), self.cluster_backup.as_str(), refused(may)));
        all.push(("admin of the cluster".to_owned(), self.secured.admin.as_str(), None));
        all
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_lets_in_whom_the_table_says_and_nobody_else() {
    let listed: BTreeSet<String> = Act::ALL.iter().map(|act| act.method().to_owned()).collect();
    let mut served = methods();
    served.insert(METRICS.to_owned());
    assert_eq!(listed, served, "left: the table of actions, right: the descriptors");

    let secured = Secured::start(&[]).await;
    let tokens = Tokens::of(&secured).await;
    secured.list_clients().await;
    secured.require_tokens().await;
    for act in Act::ALL {
        let method = act.method();
        for (who, token, refused) in tokens.verdicts(*act) {
            assert_eq!(secured.denied(method, token).await.as_deref(), refused, "{method} as {who}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_only_http_has_lets_in_whom_the_table_says_and_nobody_else() {
    let secured = Secured::start(&[]).await;
    let document = ask(&secured.served.address, "GET /openapi.json", "", b"").await.body;
    let document: serde_json::Value = serde_json::from_str(&document).expect("JSON");
    let paths = document["paths"].as_object().expect("paths").keys();
    let served: BTreeSet<&str> =
        paths.map(String::as_str).filter(|path| !path.starts_with("/quorate.v1.")).collect();
    let known = OF_HTTP.iter().map(|(path, ..)| *path).chain(OF_HTTP_ALONE);
    assert_eq!(known.collect::<BTreeSet<_>>(), served, "left: this test, right: the OpenAPI document");

    let tokens = Tokens::of(&secured).await;
    secured.require_tokens().await;
    for (_, first, act) in OF_HTTP {
        for (who, token, refused) in tokens.verdicts(act) {
            assert_eq!(secured.denied_over_http(first, token).await.as_deref(), refused, "{first} as {who}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_listed_permissions_match_each_tokens_role() {
    let secured = Secured::start(&[]).await;
    let Tokens { of_tenant, operator, tenant_backup, .. } = Tokens::of(&secured).await;
    let others =
        [("operator", operator), ("backup", tenant_backup), ("cluster-admin", secured.admin.clone())];
    let of_tenant = of_tenant.into_iter().map(|(role, token)| (role.to_string(), token));
    let mut client = v1::monitor_client::MonitorClient::new(secured.served.channel.clone());
    for (role, token) in of_tenant.chain(others.map(|(role, token)| (role.to_owned(), token))) {
        let response = client.permissions(with_token(v1::GetPermissionsRequest {}, &token)).await.unwrap();
        assert_eq!(response.get_ref().methods.len(), Act::ALL.len());
        for method in response.into_inner().methods {
            assert_eq!(method.allowed, method.roles.contains(&role), "{role}: {method:?}");
        }
    }
}
