//! Tests of the management of issuers, and of operators who sign in with a JWT.

use super::authorization::{TenantCluster, reason_of, with_token};
use quorate_end_to_end::{plain_http::send_request, wait};
use quorate_jwt::SigningKey;
use quorate_proto::{
    reason,
    v1::{self, TokenRole, issuers_client::IssuersClient},
};
use serde_json::{Value, json};
use tonic::transport::Channel;

const URL: &str = "https://id.example";
/// In the year 2100.
const EXPIRY_SECONDS: u64 = 4_102_444_800;

fn key(number: u8) -> SigningKey {
    SigningKey::from_seed(&[number; 32])
}

/// Returns a JWT of the user `ada`, with some claims added or replaced.
pub(super) fn jwt(key_number: u8, changes: &Value) -> String {
    let mut claims = json!({"iss": URL, "aud": "shop", "sub": "ada", "exp": EXPIRY_SECONDS});
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    key(key_number).sign(&claims)
}

pub(super) fn operator_jwt(team: &str) -> String {
    jwt(1, &json!({"aud": "quorate", "teams": [team], "email": "ada@example.com"}))
}

pub(super) fn user_settings(groups: &str) -> v1::IssuerSettings {
    v1::IssuerSettings {
        url: URL.into(),
        audience: "shop".into(),
        groups: vec![groups.into()],
        claims: vec!["org".into()],
        requests_per_second_max: 10_000,
        ..Default::default()
    }
}

pub(super) fn operator_settings() -> v1::IssuerSettings {
    let rules = [
        ("root", "", TokenRole::Admin),
        ("sre", "", TokenRole::Operator),
        ("acme", "acme", TokenRole::Admin),
    ];
    let roles = rules.map(|(team, tenant, role)| v1::RoleRule {
        claim: "teams".into(),
        value: team.into(),
        role: role.into(),
        tenant: tenant.into(),
    });
    let sign_in = Some(v1::SignInSettings {
        authorization_endpoint: format!("{URL}/auth"),
        token_endpoint: format!("{URL}:8443/token"),
        ..Default::default()
    });
    v1::IssuerSettings {
        url: URL.into(),
        audience: "quorate".into(),
        roles: roles.into(),
        sign_in,
        ..Default::default()
    }
}

fn creation(name: &str, settings: v1::IssuerSettings, key_number: u8) -> v1::CreateIssuerRequest {
    v1::CreateIssuerRequest {
        name: name.into(),
        settings: Some(settings),
        keys: key(key_number).key_set_json(),
        replace: false,
    }
}

impl TenantCluster {
    fn issuers(&self) -> IssuersClient<Channel> {
        IssuersClient::new(self.server.channel.clone())
    }

    /// Creates or replaces an issuer.
    pub(super) async fn register(&self, name: &str, settings: v1::IssuerSettings, key_number: u8) {
        let request = v1::CreateIssuerRequest { replace: true, ..creation(name, settings, key_number) };
        self.issuers().create_issuer(with_token(request, &self.admin_token)).await.expect("registered");
    }

    pub(super) async fn set_key(&self, name: &str, key_number: u8) {
        let request = v1::SetIssuerKeysRequest {
            name: name.into(),
            keys: key(key_number).key_set_json(),
            url: URL.into(),
        };
        self.issuers().set_issuer_keys(with_token(request, &self.admin_token)).await.expect("set");
    }

    /// Calls a method over HTTP, and returns the response or the error.
    pub(super) async fn call(&self, method: &str, token: &str, body: Value) -> Value {
        let headers = format!("content-type: application/json\r\nauthorization: Bearer {token}\r\n");
        let (line, body) = (format!("POST /quorate.v1.{method}"), body.to_string());
        let response = send_request(&self.server.address, &line, &headers, body.as_bytes()).await;
        serde_json::from_str(&response.body).expect("JSON")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_admin_manages_only_its_own_issuers_and_sees_stale_keys() {
    let cluster = TenantCluster::start(&[]).await;
    let owner = cluster.create_token("acme", TokenRole::Admin).await;
    let settings = v1::IssuerSettings { keys_stale_after_ms: 1, ..user_settings("acme/*") };
    let valid = creation("acme/login", settings.clone(), 1);
    cluster.register("staff", operator_settings(), 1).await;
    for (request, expected) in [
        (valid.clone(), ""),
        (valid.clone(), ""),
        (v1::CreateIssuerRequest { keys: "{}".into(), ..valid }, reason::INVALID_ARGUMENT),
        (creation("acme/login", user_settings("acme/a"), 1), reason::NAME_TAKEN),
        (creation("acme/roles", operator_settings(), 1), reason::INVALID_ARGUMENT),
        (creation("other/login", user_settings("other/*"), 1), reason::PERMISSION_DENIED),
        (creation("mine", operator_settings(), 1), reason::PERMISSION_DENIED),
    ] {
        let result = cluster.issuers().create_issuer(with_token(request, &owner)).await;
        assert_eq!(result.err().as_ref().map_or_default(reason_of), expected);
    }
    let listed = cluster.issuers().list_issuers(with_token(v1::ListIssuersRequest::default(), &owner)).await;
    let listed: Vec<_> =
        listed.unwrap().into_inner().issuers.into_iter().map(|issuer| issuer.settings).collect();
    assert_eq!(listed, [Some(settings)]);

    wait::until("the keys are stale", async || {
        let problems = cluster.call("Monitor/Problems", &owner, json!({})).await.to_string();
        if problems.contains("issuer_keys_stale") { Ok(()) } else { Err(problems) }
    })
    .await;
    let metrics = send_request(&cluster.server.address, "GET /metrics", "", b"").await.body;
    assert!(metrics.contains("\nquorate_issuers_stale 1"), "{metrics}");
    for expected in [None, Some(reason::ISSUER_NOT_FOUND)] {
        let deleted = cluster.call("Issuers/DeleteIssuer", &owner, json!({"name": "acme/login"})).await;
        assert_eq!(deleted["reason"].as_str(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_signs_in_and_is_named_in_the_audit_log() {
    const ACTOR: &str = "sso:staff:ada (ada@example.com)";
    let cluster = TenantCluster::start(&[]).await;
    cluster.register("staff", operator_settings(), 1).await;
    let (root, stranger) = (operator_jwt("root"), operator_jwt("sales"));
    let secured = cluster.call("Access/SetSecurity", &root, json!({"step": "SECURITY_STEP_REQUIRED"})).await;
    assert_eq!(secured, json!({}));
    let providers = cluster.call("Issuers/ListSignInProviders", &stranger, json!({})).await;
    assert_eq!(providers["providers"][0]["clientId"], "quorate");
    let page = send_request(&cluster.server.address, "HEAD /console/", "", b"").await;
    assert!(
        page.header("content-security-policy")
            .unwrap()
            .contains("connect-src 'self' https://id.example:8443;")
    );

    assert_eq!(cluster.call("Access/GetCaller", &stranger, json!({})).await["jwt"], "role");
    let of_other_client = jwt(1, &json!({"aud": ["wiki", "quorate"], "azp": "wiki", "teams": ["acme"]}));
    assert_eq!(cluster.call("Access/GetCaller", &of_other_client, json!({})).await["jwt"], "audience");
    let token =
        json!({"name": ACTOR, "role": "TOKEN_ROLE_ADMIN", "expiresMs": format!("{EXPIRY_SECONDS}000")});
    assert_eq!(
        cluster.call("Access/GetCaller", &root, json!({})).await,
        json!({"token": token, "issuer": "staff"})
    );
    let new = json!({"name": "ci", "tenant": "acme", "role": "TOKEN_ROLE_READ"});
    assert_eq!(cluster.call("Access/CreateToken", &root, new.clone()).await["token"]["createdBy"], ACTOR);
    let audit = cluster.call("Access/ListAudit", &operator_jwt("acme"), json!({"count": 1})).await;
    assert_eq!(audit["records"][0]["actor"], ACTOR);
    cluster.call("Access/CreateToken", &operator_jwt("sre"), new).await;
    let refusals = cluster.call("Monitor/Audit", &root, json!({"refusals": true, "contains": ACTOR})).await;
    assert_eq!(refusals["refusals"][0]["refusal"]["reason"], reason::PERMISSION_DENIED, "{refusals}");
    let quoting = cluster.call("Groups/Describe", &root, json!({"name": root})).await.to_string();
    assert!(quoting.contains("jwt_***") && !quoting.contains("eyJ"), "{quoting}");

    cluster.call("Access/DeleteTenant", &root, json!({"name": "acme"})).await;
    cluster.call("Access/CreateTenant", &root, json!({"name": "acme"})).await;
    assert_eq!(cluster.call("Access/GetCaller", &operator_jwt("acme"), json!({})).await["jwt"], "role");
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_of_entra_id_gets_a_role_or_the_true_reason() {
    let cluster = TenantCluster::start(&[]).await;
    let mut settings = operator_settings();
    (settings.roles[0].claim, settings.roles[0].value) = ("email".into(), "ada@example.com".into());
    settings.other_audiences.push("ci".into());
    cluster.register("staff", settings.clone(), 1).await;
    cluster.require_tokens().await;
    let caller = async |mut claims: Value| {
        claims["aud"] = "quorate".into();
        cluster.call("Access/GetCaller", &jwt(1, &claims), json!({})).await
    };
    // The padding stands for Entra ID's other claims, and for the longer signature of RS256.
    let with_groups = |count: u32| {
        let groups = (1..count).map(|number| format!("{number:036}")).chain(["sre".to_owned()]);
        json!({"teams": Vec::from_iter(groups), "padding": "x".repeat(2_000)})
    };
    for claims in [with_groups(200), json!({"teams": "sre", "azp": "ci"})] {
        assert_eq!(caller(claims).await["token"]["role"], "TOKEN_ROLE_OPERATOR");
    }
    let email = json!({"email": "ada@example.com"});
    for (claims, check, parts) in [
        (with_groups(230), "size", ["14 KiB", "fewer groups"]),
        (json!({"_claim_names": {"teams": "src1"}}), "role", ["`_claim_names`", "fewer groups"]),
        (email.clone(), "role", ["`email_verified`", "--trust-email"]),
    ] {
        let error = caller(claims).await;
        assert!(
            error["jwt"] == check && parts.iter().all(|part| error.to_string().contains(part)),
            "{error}"
        );
    }
    cluster.register("staff", v1::IssuerSettings { trusts_email: true, ..settings }, 1).await;
    assert_eq!(caller(email).await["token"]["role"], "TOKEN_ROLE_ADMIN");
}
