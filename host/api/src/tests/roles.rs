//! Calls every method with every role, over both gRPC and HTTP.

use super::{
    authorization::{TenantCluster, reason_of, with_token},
    issuers::{jwt, operator_jwt, operator_settings, user_settings},
};
use crate::http::methods::{METHODS, accepts_json};
use bytes::Buf;
use prost::Message;
use prost_types::FileDescriptorSet;
use quorate_catalog::{Action, Requirement, TenantRole};
use quorate_end_to_end::plain_http::send_request;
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
const MAPPED_ROUTES: [(&str, &str, Action); 8] = [
    ("/v1/groups/{tenant}/{group}/commands", "POST /v1/groups/acme/none/commands", Action::Submit),
    ("/v1/groups/{tenant}/{group}/queries", "POST /v1/groups/acme/none/queries", Action::Query),
    ("/v1/groups/{tenant}/{group}/live", "POST /v1/groups/acme/none/live", Action::LiveQuery),
    ("/v1/groups/{tenant}/{group}/events", "GET /v1/groups/acme/none/events", Action::Watch),
    ("/v1/groups/{tenant}/{group}/sessions", "POST /v1/groups/acme/none/sessions", Action::OpenSession),
    (
        "/v1/groups/{tenant}/{group}/sessions/{session}",
        "DELETE /v1/groups/acme/none/sessions/1.1",
        Action::CloseSession,
    ),
    ("/v1/plugins/{tenant}/{plugin}", "PUT /v1/plugins/acme/none@1", Action::UploadPlugin),
    ("/v1/audit", "GET /v1/audit?unknown", Action::WatchAudit),
];
/// The HTTP routes that map to no gRPC method. All are public except `/metrics`, which has its own action.
const HTTP_ONLY_ROUTES: [&str; 4] = ["/metrics", "/healthz", "/readyz", "/openapi.json"];

/// The actions that the backup role permits beyond those of any token. Repeated here, so that widening the
/// role fails a test.
const BACKUP_ACTIONS: [Action; 19] = [
    Action::ListRanges,
    Action::ExportGroup,
    Action::FollowLogs,
    Action::ExportCatalog,
    Action::DownloadPlugin,
    Action::ListTables,
    Action::ScanTable,
    Action::ListGroups,
    Action::DescribeGroup,
    Action::ListPlugins,
    Action::ListTenants,
    Action::ListProblems,
    Action::SearchGroups,
    Action::ListReplicas,
    Action::ListBackups,
    Action::RecordBackup,
    Action::SearchPlugins,
    Action::SearchTenants,
    Action::NodeReport,
];

/// A codec that sends an empty message and discards every response.
#[derive(Clone, Copy)]
struct EmptyCodec;

impl Codec for EmptyCodec {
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

impl Encoder for EmptyCodec {
    type Item = ();
    type Error = Status;

    fn encode(&mut self, (): (), _: &mut EncodeBuf<'_>) -> Result<(), Status> {
        Ok(())
    }
}

impl Decoder for EmptyCodec {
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
    let files = sets
        .iter()
        .flat_map(|set| FileDescriptorSet::decode(*set).expect("the compiled-in descriptors are valid").file);
    let mut methods = BTreeSet::new();
    for file in files {
        for service in &file.service {
            let full_name = |method: &str| format!("{}.{}/{method}", file.package(), service.name());
            methods.extend(service.method.iter().map(|method| full_name(method.name())));
        }
    }
    methods
}

impl TenantCluster {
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

    async fn denied_over_http(&self, request_line: &str, token: &str) -> Option<String> {
        let token =
            if token.is_empty() { String::new() } else { format!("authorization: Bearer {token}\r\n") };
        let headers = format!("content-type: application/json\r\n{token}");
        let response = send_request(&self.server.address, request_line, &headers, b"").await;
        assert_eq!(response.header("www-authenticate").is_some(), response.status == 401, "{response:?}");
        let error = || serde_json::from_str::<serde_json::Value>(&response.body).expect("JSON");
        matches!(response.status, 401 | 403).then(|| error()["reason"].as_str().expect("a reason").to_owned())
    }

    async fn denied_over_grpc(&self, method: &str, token: &str) -> Option<String> {
        let mut client = Grpc::new(self.server.channel.clone());
        client.ready().await.expect("the channel is ready");
        let path = format!("/{method}").parse::<PathAndQuery>().expect("a path");
        let call = async {
            let responses = client.server_streaming(with_token((), token), path, EmptyCodec).await?;
            responses.into_inner().message().await
        };
        let status = call.await.err()?;
        let is_auth_error = matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied);
        is_auth_error.then(|| reason_of(&status))
    }
}

/// A token for every role. The cluster admin's token is in `cluster`.
struct Tokens<'a> {
    cluster: &'a TenantCluster,
    tenant_tokens: Vec<(TenantRole, String)>,
    operator: String,
    tenant_backup: String,
    cluster_backup: String,
    gateway: String,
    namespaces: String,
    user: String,
    sso_operator: String,
}

impl<'a> Tokens<'a> {
    async fn create(cluster: &'a TenantCluster) -> Self {
        let mut tenant_tokens = Vec::new();
        for (role, name) in [
            (TokenRole::Read, TenantRole::Read),
            (TokenRole::Write, TenantRole::Write),
            (TokenRole::Publish, TenantRole::Publish),
            (TokenRole::Admin, TenantRole::Admin),
        ] {
            tenant_tokens.push((name, cluster.create_token("acme", role).await));
        }
        let operator = cluster.create_token("", TokenRole::Operator).await;
        let tenant_backup = cluster.create_token("acme", TokenRole::Backup).await;
        let cluster_backup = cluster.create_token("", TokenRole::Backup).await;
        let gateway = cluster.create_token("acme", TokenRole::Gateway).await;
        let namespaces = cluster.create_token("acme", TokenRole::Namespaces).await;
        cluster.register("acme/login", user_settings("acme/*"), 1).await;
        cluster.register("staff", operator_settings(), 1).await;
        tenant_tokens.push((TenantRole::Admin, operator_jwt("acme")));
        let (user, sso_operator) = (jwt(1, &serde_json::json!({})), operator_jwt("sre"));
        Self {
            cluster,
            tenant_tokens,
            operator,
            tenant_backup,
            cluster_backup,
            gateway,
            namespaces,
            user,
            sso_operator,
        }
    }

    /// Returns the name and token of each kind of caller, with the reason why `action` must be denied to it,
    /// if any.
    fn expected_denials(&self, action: Action) -> Vec<(String, &str, Option<&'static str>)> {
        let requirement = action.requirement();
        let refused = |is_allowed: bool| (!is_allowed).then_some(reason::PERMISSION_DENIED);
        let missing = (requirement != Requirement::Nothing).then_some(reason::TOKEN_MISSING);
        let mut all = vec![("a client without a token".to_owned(), "", missing)];
        for (role, token) in &self.tenant_tokens {
            let is_allowed = match requirement {
                Requirement::Nothing | Requirement::Token => true,
                Requirement::Role(minimum) | Requirement::RoleOrOperator(minimum) => *role >= minimum,
                Requirement::Operator | Requirement::ClusterAdmin => false,
            };
            // The empty request has no tenant, which means the cluster, so tenant tokens are denied these
            // actions.
            let is_allowed = is_allowed && !matches!(action, Action::CreateToken | Action::RecordBackup);
            all.push((role.to_string(), token.as_str(), refused(is_allowed)));
        }
        let is_allowed = !matches!(requirement, Requirement::Role(_) | Requirement::ClusterAdmin);
        all.push(("operator".to_owned(), self.operator.as_str(), refused(is_allowed)));
        all.push(("operator with a JWT".to_owned(), self.sso_operator.as_str(), refused(is_allowed)));
        let is_allowed = requirement == Requirement::Nothing
            || matches!(action, Action::Submit | Action::Query | Action::LiveQuery);
        all.push(("end user".to_owned(), self.user.as_str(), refused(is_allowed)));
        let is_allowed = matches!(requirement, Requirement::Nothing | Requirement::Token)
            || BACKUP_ACTIONS.contains(&action);
        all.push((
            "backup of a tenant".to_owned(),
            self.tenant_backup.as_str(),
            refused(is_allowed && action != Action::RecordBackup),
        ));
        all.push(("backup of the cluster".to_owned(), self.cluster_backup.as_str(), refused(is_allowed)));
        let is_allowed = matches!(requirement, Requirement::Nothing | Requirement::Token)
            || matches!(action, Action::ServeEndpoint | Action::Watch | Action::Acknowledge);
        all.push(("gateway".to_owned(), self.gateway.as_str(), refused(is_allowed)));
        let is_allowed = matches!(requirement, Requirement::Nothing | Requirement::Token)
            || matches!(
                action,
                Action::Submit
                    | Action::Query
                    | Action::LiveQuery
                    | Action::ListGroups
                    | Action::DescribeGroup
            );
        all.push(("namespaces".to_owned(), self.namespaces.as_str(), refused(is_allowed)));
        all.push(("admin of the cluster".to_owned(), self.cluster.admin_token.as_str(), None));
        all
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_admits_exactly_the_permitted_roles() {
    let listed: BTreeSet<String> = Action::ALL.iter().map(|action| action.method().to_owned()).collect();
    let mut served = methods();
    served.insert(METRICS.to_owned());
    assert_eq!(listed, served, "left: the table of actions, right: the descriptors");

    let cluster = TenantCluster::start(&[]).await;
    let tokens = Tokens::create(&cluster).await;
    cluster.list_anonymous_clients().await;
    cluster.require_tokens().await;
    for action in Action::ALL {
        let method = action.method();
        for (caller, token, refused) in tokens.expected_denials(*action) {
            assert_eq!(cluster.denied(method, token).await.as_deref(), refused, "{method} as {caller}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn raw_http_routes_admit_exactly_the_permitted_roles() {
    let cluster = TenantCluster::start(&[]).await;
    let document = send_request(&cluster.server.address, "GET /openapi.json", "", b"").await.body;
    let document: serde_json::Value = serde_json::from_str(&document).expect("JSON");
    let paths = document["paths"].as_object().expect("paths").keys();
    let served: BTreeSet<&str> =
        paths.map(String::as_str).filter(|path| !path.starts_with("/quorate.v1.")).collect();
    let known = MAPPED_ROUTES.iter().map(|(path, ..)| *path).chain(HTTP_ONLY_ROUTES);
    assert_eq!(known.collect::<BTreeSet<_>>(), served, "left: this test, right: the OpenAPI document");

    let tokens = Tokens::create(&cluster).await;
    cluster.require_tokens().await;
    for (_, request_line, action) in MAPPED_ROUTES {
        for (caller, token, refused) in tokens.expected_denials(action) {
            // The requests name no group that enforces namespaces.
            let refused = if token == tokens.namespaces { Some(reason::PERMISSION_DENIED) } else { refused };
            assert_eq!(
                cluster.denied_over_http(request_line, token).await.as_deref(),
                refused,
                "{request_line} as {caller}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn listed_permissions_match_each_tokens_role() {
    let cluster = TenantCluster::start(&[]).await;
    let Tokens { tenant_tokens, operator, tenant_backup, gateway, namespaces, .. } =
        Tokens::create(&cluster).await;
    let others = [
        ("operator", operator),
        ("backup", tenant_backup),
        ("gateway", gateway),
        ("namespaces", namespaces),
        ("cluster-admin", cluster.admin_token.clone()),
    ];
    let tenant_tokens = tenant_tokens.into_iter().map(|(role, token)| (role.to_string(), token));
    let mut client = v1::monitor_client::MonitorClient::new(cluster.server.channel.clone());
    for (role, token) in tenant_tokens.chain(others.map(|(role, token)| (role.to_owned(), token))) {
        let response = client.permissions(with_token(v1::GetPermissionsRequest {}, &token)).await.unwrap();
        assert_eq!(response.get_ref().methods.len(), Action::ALL.len());
        for method in response.into_inner().methods {
            assert_eq!(method.allowed, method.roles.contains(&role), "{role}: {method:?}");
        }
    }
}
