//! Enables token authentication on a benchmark cluster and its clients.

use quorate_client::{Client, ClientConfig, CreateTokenRequest, SecurityStep, TokenRole};
use quorate_end_to_end::{Cluster, wait};
use std::time::Duration;

/// The client's deadline for one request, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// The tenant that owns the benchmark's groups.
const TENANT: &str = "test";

/// Makes every node require tokens, and gives `clients` a token that may submit commands.
pub(super) async fn require_tokens(cluster: &Cluster, clients: &[Client]) {
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let admin = cluster.client(config).expect("valid addresses");
    admin.create_tenant(TENANT).await.expect("the tenant is created");
    let write_token = create_token(&admin, TENANT, TokenRole::Write).await;
    for client in clients {
        client.replace_token(&write_token).expect("a token");
    }
    // Only an authenticated client may enable authentication.
    let admin_token = create_token(&admin, "", TokenRole::Admin).await;
    admin.replace_token(&admin_token).expect("a token");
    admin.set_security(SecurityStep::Required).await.expect("all nodes are reachable");
    for node in cluster.nodes() {
        wait::until("every node requires tokens", async || {
            let security = admin.security_at(node.address()).await.map_err(|error| error.to_string())?;
            match security.step() {
                SecurityStep::Required => Ok(()),
                step => Err(format!("node {} is in authentication mode {step:?}", node.id())),
            }
        })
        .await;
    }
}

/// Creates a token for `tenant`, or for the whole cluster if `tenant` is empty. Returns its secret.
async fn create_token(admin: &Client, tenant: &str, role: TokenRole) -> String {
    let request = CreateTokenRequest {
        name: "bench".to_owned(),
        tenant: tenant.to_owned(),
        role: role.into(),
        ..CreateTokenRequest::default()
    };
    admin.create_token(request).await.expect("the token is created").text
}
