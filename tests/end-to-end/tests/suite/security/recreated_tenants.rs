//! Tests that a tenant shares nothing with a deleted tenant of the same name.

use quorate_end_to_end::{Cluster, Settings, requests::reason_of};
use quorate_proto::{
    reason,
    v1::{self, access_client::AccessClient, watch_audit_response::Message},
};
use tonic::{Request, transport::Channel};

const TENANT: &str = "acme";

/// An admin of the tenant, with its own connection.
struct Admin {
    client: AccessClient<Channel>,
    token: String,
}

impl Admin {
    /// Creates the tenant and a token with this name, and makes one call that is denied.
    async fn with_new_tenant(cluster: &Cluster, name: &str) -> Self {
        let mut client = AccessClient::new(cluster.channel(1).await);
        client.create_tenant(v1::CreateTenantRequest { name: TENANT.into() }).await.expect("created");
        let role = v1::TokenRole::Admin.into();
        let request =
            v1::CreateTokenRequest { name: name.into(), tenant: TENANT.into(), role, ..Default::default() };
        let token = client.create_token(request).await.expect("created").into_inner().text;
        let mut admin = Self { client, token };
        let request = admin.request(v1::ListTokensRequest { tenant: "other".into() });
        let denied = admin.client.list_tokens(request).await.expect_err("another tenant");
        assert_eq!(reason_of(&denied), reason::PERMISSION_DENIED);
        admin
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request
            .metadata_mut()
            .insert("authorization", format!("Bearer {}", self.token).parse().expect("ASCII"));
        request
    }
}

#[tokio::test]
async fn recreated_tenant_inherits_no_audit_records_or_audit_streams_or_connection_count() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let mut root = AccessClient::new(cluster.channel(1).await);
    let mut old = Admin::with_new_tenant(&cluster, "old").await;
    let request = old.request(v1::WatchAuditRequest::default());
    let mut old_stream = old.client.watch_audit(request).await.expect("a stream").into_inner();
    root.delete_tenant(v1::DeleteTenantRequest { name: TENANT.into() }).await.expect("deleted");
    let mut new = Admin::with_new_tenant(&cluster, "new").await;

    let request = new.request(v1::ListAuditRequest::default());
    let records = new.client.list_audit(request).await.expect("a list").into_inner().records;
    let listed: Vec<_> = records.iter().map(|record| record.change.as_str()).collect();
    let request = new.request(v1::ListRefusalsRequest::default());
    let refusals = new.client.list_refusals(request).await.expect("a list").into_inner().refusals;
    let denied: Vec<_> = refusals.iter().map(|refusal| refusal.actor.as_str()).collect();
    let request = new.request(v1::WatchAuditRequest { after_index: 1, ..Default::default() });
    let mut new_stream = new.client.watch_audit(request).await.expect("a stream").into_inner();
    let first_replayed = loop {
        if let Some(Message::Change(record)) =
            new_stream.message().await.expect("open").expect("open").message
        {
            break record.change;
        }
    };
    let mut sent_to_old = 0;
    while let Ok(Some(response)) = old_stream.message().await {
        sent_to_old += usize::from(matches!(response.message, Some(Message::Change(_))));
    }

    // Each admin has one connection open, so the new tenant may open one more.
    let quotas = Some(v1::Quotas { connections_max: Some(2), ..Default::default() });
    root.change_tenant(v1::ChangeTenantRequest { name: TENANT.into(), quotas, ..Default::default() })
        .await
        .expect("changed");
    let mut second = AccessClient::new(cluster.channel(1).await);
    let connects = second.get_caller(new.request(v1::GetCallerRequest {})).await.is_ok();

    let own = "token 2 (new) created with the role admin in the tenant acme";
    assert_eq!(
        (listed, denied, first_replayed.as_str(), sent_to_old, connects),
        (vec![own], vec!["new"], own, 0, true)
    );
    let all =
        root.list_audit(v1::ListAuditRequest { tenant: TENANT.into(), count: 0 }).await.expect("a list");
    assert!(all.get_ref().records[0].change.contains("(old)"), "cluster admins keep the history: {all:?}");
}
