//! Every library as an end user of a sharded group. It runs on the node of `secured`.

use futures::future::join_all;
use quorate_client::Client as Admin;
use quorate_client_conformance::{CALL_TIMEOUT, Client, Driver, Response, Stream};
use quorate_end_to_end::component;
use quorate_jwt::{JWT_BYTES_MAX, LEEWAY_MS, SigningKey};
use quorate_proto::v1::{
    CreateGroupRequest, CreateIssuerRequest, IssuerSettings, Partitioning, ShardingOptions,
};
use serde_json::{Value, json};
use std::{fs, path::Path, sync::Arc, time::UNIX_EPOCH};

const GROUP: &str = "acme/notes";
const ISSUER: &str = "acme/login";
const URL: &str = "https://login.invalid";
const AUDIENCE: &str = "notes";
const SEED: [u8; 32] = [7; 32];
const PROFILE: &str = r#"{"method":"profile","args":{}}"#;
const HOUR_S: u64 = 3_600;

pub(crate) async fn exercise(drivers: &[Arc<Driver>], admin: &Admin, ca_file: &Path) {
    deploy(admin).await.expect("a group and an issuer");
    let users = join_all(drivers.iter().map(|driver| async move {
        let (client, live) = open_with_expiring_jwt(driver, admin.addresses(), ca_file).await;
        read_and_write(&client, &live, driver.name).await;
        (client, live)
    }))
    .await;
    admin.delete_issuer(ISSUER).await.expect("the issuer exists");
    for (client, live) in users {
        live.yields(&["error TOKEN_INVALID"]).await;
        client.query(PROFILE).await.is("error TOKEN_INVALID");
    }
}

async fn deploy(admin: &Admin) -> anyhow::Result<()> {
    let (name, plugin) = (GROUP.to_owned(), "acme/probe@1".to_owned());
    admin.upload_plugin(&plugin, fs::read(component("probe-rust"))?, drop).await?;
    let sharding =
        Some(ShardingOptions { partitioning: Partitioning::Hashed.into(), ranges: 2, ..Default::default() });
    admin.create_group(CreateGroupRequest { name, plugin, sharding, ..Default::default() }).await?;
    let settings = Some(IssuerSettings {
        url: URL.to_owned(),
        audience: AUDIENCE.to_owned(),
        groups: vec![GROUP.to_owned()],
        claims: vec!["org".to_owned()],
        requests_per_second_max: 1_000,
        ..Default::default()
    });
    let keys = SigningKey::from_seed(&SEED).key_set_json();
    admin
        .create_issuer(CreateIssuerRequest { name: ISSUER.to_owned(), settings, keys, replace: false })
        .await?;
    Ok(())
}

async fn read_and_write(client: &Client, live: &Stream, subject: &str) {
    // Only the second JWT has this claim, so the library has reconnected with it.
    assert_eq!(profile(live.next().await)["org"], "new", "{subject}");
    // All users send the same idempotency key, with different commands.
    for (round, options) in
        [json!({}), json!({}), json!({"idempotency_key": "shared"})].into_iter().enumerate()
    {
        let text = format!("{subject} {round}");
        let note = json!({"method": "note", "args": {"text": text}});
        client.submit_with(note.to_string(), options).await.is("reply");
        assert_eq!(profile(live.next().await)["note"], text);
    }
    assert_eq!(profile(client.query(PROFILE).await)["subject"], subject);
    client.try_watch(json!({})).await.is("error PERMISSION_DENIED");
    let forbidden = client.live(r#"{"method":"whoami","args":{}}"#).await;
    forbidden.yields(&["rejection"]).await;
    forbidden.stop().await;
}

/// Opens a live query with a JWT that is about to expire, and gives the token callback its successor. Doubles the
/// lifetime if the machine is too slow to do both in time.
async fn open_with_expiring_jwt(
    driver: &Arc<Driver>,
    addresses: &[String],
    ca_file: &Path,
) -> (Client, Stream) {
    let (subject, mut lifetime_s) = (driver.name, 3);
    loop {
        let end_s = now_s() + lifetime_s;
        let options = json!({"ca_file": ca_file, "token": jwt(subject, "old", end_s)});
        let client = Client::connect(driver, addresses, GROUP, options).await.for_key("");
        let live = client.try_live(PROFILE).await;
        assert!(lifetime_s < CALL_TIMEOUT.as_secs(), "no answer in time: {}", live.opened);
        if live.opened.result() == "ok" {
            let first = live.next().await;
            client.set_token(&jwt(subject, "new", end_s + HOUR_S)).await;
            if now_s() < end_s {
                assert_eq!(profile(first)["org"], "old", "{subject}");
                return (client, live);
            }
        }
        client.close().await;
        lifetime_s *= 2;
    }
}

/// Returns a JWT that nodes accept until `end_s`, in seconds since the Unix epoch.
fn jwt(subject: &str, org: &str, end_s: u64) -> String {
    // Once encoded, the padding brings the JWT close to the size limit.
    let (exp, padding) = (end_s - LEEWAY_MS / 1_000, "x".repeat(JWT_BYTES_MAX * 7 / 10));
    let claims =
        json!({"iss": URL, "aud": AUDIENCE, "sub": subject, "org": org, "exp": exp, "padding": padding});
    SigningKey::from_seed(&SEED).sign(&claims)
}

fn now_s() -> u64 {
    UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_secs()
}

fn profile(answer: Response) -> Value {
    serde_json::from_slice(&answer.is("reply").payload()).expect("JSON")
}
