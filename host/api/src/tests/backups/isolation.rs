//! Tests of the data that a backup token can read, and of the audit records of its exports.

use super::*;
use quorate_catalog::Action;
use quorate_proto::reason;

/// A client with a new backup token, and that token's ID.
async fn backup_client(server: &TestServer, tenant: &str) -> (Client, u64) {
    let (name, role) = ("backup".to_owned(), v1::TokenRole::Backup.into());
    let request = v1::CreateTokenRequest { name, tenant: tenant.to_owned(), role, ..Default::default() };
    let client = connect(server);
    let created = client.create_token(request).await.expect("a token");
    client.replace_token(&created.text).expect("a valid header");
    (client, created.token.expect("a record").id)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_reads_only_its_own_data() {
    let (server, admin) = start(|_| {}).await;
    admin.create_tenant("other").await.expect("a tenant");
    let foreign = create(&admin, "other/secret", &Guest::store()).await;
    admin.pause_group(STORE, true).await.expect("paused");
    let (tenant, _) = backup_client(&server, "acme").await;
    let (cluster, _) = backup_client(&server, "").await;

    let denied = begin(&tenant, &foreign.name, "").await.expect_err("the group belongs to another tenant");
    assert_eq!(denied.reason, reason::PERMISSION_DENIED);
    let cursor = export(&cluster, &foreign.name, "").await.cursor();
    assert_eq!(follow(&tenant, "", cursor.clone()).await, gap(v1::FollowGap::NoReplica));
    let catalog = v1::FollowCursor { group: 0, ..cursor };
    assert_eq!(follow(&cluster, "", catalog).await, gap(v1::FollowGap::NoReplica));

    for (name, expected) in [("acme", reason::PLUGIN_NOT_FOUND), ("other", reason::PERMISSION_DENIED)] {
        assert_eq!(
            tenant.download_plugin(name, &foreign.plugin_digest).await.expect_err(name).reason,
            expected
        );
    }
    let own = export(&tenant, STORE, "").await;
    let plugin = tenant
        .download_plugin("acme", &own.description.initial_plugin)
        .await
        .expect("the tenant's own plugin");
    assert_eq!(plugin, store_plugin().bytes());

    let request =
        |tenant: &str, access| v1::ExportCatalogRequest { tenant: tenant.to_owned(), access, local: false };
    for request in [request("other", false), request("acme", true)] {
        assert_eq!(
            tenant.export_catalog(request).await.expect_err("denied").reason,
            reason::PERMISSION_DENIED
        );
    }
    let counts = |item: &v1::ExportCatalogResponse| {
        [item.tenants.len(), item.plugins.len(), item.groups.len(), item.tokens.len()]
    };
    let part = tenant.export_catalog(request("", false)).await.expect("the tenant's own records");
    assert_eq!((counts(&part), part.audit.is_empty(), part.is_whole_cluster), ([1, 2, 2, 0], true, false));
    assert_eq!(part.paused_groups, [own.cursor().group]);
    let all = cluster.export_catalog(request("", true)).await.expect("the whole catalog");
    assert_eq!((counts(&all), all.audit.is_empty(), all.is_whole_cluster), ([2, 3, 3, 2], false, true));
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_are_audited_and_end_when_their_token_is_revoked() {
    let (server, admin) = start(|config| config.export_bytes_per_second_max = 65_536).await;
    let (client, token) = backup_client(&server, "acme").await;
    let cursor = export(&client, MEMORY, "").await.cursor();
    for _ in 0..3 {
        follow(&client, "", cursor.clone()).await;
    }
    fill(&admin, 8).await;
    let running = begin(&client, STORE, "").await.expect("the export starts");

    let records = server.node.authorizer.audit_log.list().await.expect("the audit log");
    let count = |action: Action| {
        records.iter().filter(|item| item.method == action.method()).map(|item| item.count).sum::<u64>()
    };
    assert_eq!([Action::ExportGroup, Action::FollowLogs].map(count), [2, 1]);

    admin.revoke_token(token).await.expect("revoked");
    assert_eq!(finish(running).await.err().expect("the export is interrupted").reason, reason::TOKEN_INVALID);
}
