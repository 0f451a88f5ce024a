//! The users of the benchmark's group, and their HTTP requests.

use crate::{
    figures::print_progress,
    load::{Pool, group},
};
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use hyper::{
    Request,
    body::Incoming,
    header::{AUTHORIZATION, HeaderValue},
    http::request::Builder,
};
use quorate_client::{Client, CreateIssuerRequest, CreateTokenRequest, IssuerSettings, v1::TokenRole};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_jwt::SigningKey;
use serde_json::{Value, json};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::UNIX_EPOCH,
};

/// The number of concurrent requests.
pub(super) const CALLERS: usize = 64;
/// Only a name: nodes never contact a provider.
const ISSUER_URL: &str = "https://id.example.com/realms/peers";
const AUDIENCE: &str = "counters";
const JWT_LIFETIME_SECONDS: u64 = 30 * 24 * 3_600;
/// The rate limiter runs, but refuses nothing.
const USER_REQUESTS_PER_SECOND_MAX: u32 = 10_000;

#[derive(Clone, Copy)]
pub(super) enum Credential {
    Jwt,
    Token,
}

pub(super) struct Application {
    pool: Pool,
    path: String,
    token: HeaderValue,
    jwts: Vec<HeaderValue>,
    /// The number of acknowledged commands of each row.
    totals: Vec<AtomicU64>,
    commands_sent: AtomicU64,
}

impl Application {
    /// Registers an issuer and a token. Each user then writes a row, so the node at `address` caches their JWT.
    pub(super) async fn create(client: &Client, address: &str, users: usize) -> Result<Arc<Self>> {
        client.create_tenant("peers").await?;
        let token = CreateTokenRequest {
            name: "backend".to_owned(),
            tenant: "peers".to_owned(),
            role: TokenRole::Write.into(),
            ..CreateTokenRequest::default()
        };
        let token = client.create_token(token).await?.text;
        let key = SigningKey::from_seed(&[1; 32]);
        let settings = Some(IssuerSettings {
            url: ISSUER_URL.to_owned(),
            audience: AUDIENCE.to_owned(),
            groups: vec![group(0)],
            claims: ["name", "org", "roles"].map(str::to_owned).into(),
            requests_per_second_max: USER_REQUESTS_PER_SECOND_MAX,
            ..IssuerSettings::default()
        });
        let (name, keys) = ("peers/login".to_owned(), key.key_set_json());
        client.create_issuer(CreateIssuerRequest { name, settings, keys, replace: false }).await?;

        let now_seconds = UNIX_EPOCH.elapsed()?.as_secs();
        let jwt = |user| key.sign(&claims(user, now_seconds));
        let bearer = |text: String| HeaderValue::try_from(format!("Bearer {text}"));
        print_progress(&format!("{users} users, with JWTs of {} bytes", jwt(0).len()));
        let application = Self {
            pool: Pool::new(address),
            path: format!("/v1/groups/{}", group(0)),
            token: bearer(token)?,
            jwts: (0..users).map(jwt).map(bearer).collect::<Result<_, _>>()?,
            totals: (0..users).map(|_| AtomicU64::new(0)).collect(),
            commands_sent: AtomicU64::new(0),
        };
        let check = async || application.check_identity().await.map_err(|error| format!("{error:#}"));
        wait::until("the plugin sees the user", WAIT_TIMEOUT, check).await?;
        let writes = stream::iter(0..users).map(|user| application.increment(Credential::Jwt, user, user));
        writes.buffer_unordered(CALLERS).try_collect::<Vec<_>>().await?;
        Ok(Arc::new(application))
    }

    /// An open cluster ignores a JWT until it knows the issuer, and the commands would then be anonymous.
    async fn check_identity(&self) -> Result<()> {
        let request = self.post("queries", &self.jwts[0]);
        let reply = self.pool.send_json(request, json!({"method": "subject"}).to_string()).await?;
        let seen: Option<String> = serde_json::from_slice(&reply)?;
        ensure!(seen == Some(subject(0)), "the subject is {seen:?}");
        Ok(())
    }

    /// Returns the number of acknowledged commands of each row. There are as many rows as users.
    pub(super) fn totals(&self) -> Vec<u64> {
        self.totals.iter().map(|total| total.load(Relaxed)).collect()
    }

    /// Adds 1 to a row, and returns its new value.
    pub(super) async fn increment(&self, credential: Credential, user: usize, row: usize) -> Result<u64> {
        let authorization = match credential {
            Credential::Jwt => &self.jwts[user],
            Credential::Token => &self.token,
        };
        // Unique, and unordered like a client library's keys.
        let number = self.commands_sent.fetch_add(1, Relaxed);
        let key = format!("{:016x}{number:016x}", fastrand::Rng::with_seed(number).u64(..));
        let request = self.post("commands", authorization).header("idempotency-key", key);
        let reply = self.pool.send_json(request, call("increment", row)).await.context("a command failed")?;
        self.totals[row].fetch_add(1, Relaxed);
        Ok(serde_json::from_slice(&reply)?)
    }

    /// Opens a live query of a row, and returns its server-sent events.
    pub(super) async fn follow(&self, user: usize, row: usize) -> Result<Incoming> {
        let request = self.post("live", &self.jwts[user]);
        self.pool.stream(request, call("get", row).into()).await.context("cannot open a live query")
    }

    /// Checks the node's own count of live queries.
    pub(super) async fn check_live_queries(&self, expected: usize) -> Result<()> {
        let metrics = self.pool.send(Request::get("/metrics"), "".into()).await?;
        let lines = str::from_utf8(&metrics)?.lines();
        let series = lines.filter(|line| line.split([' ', '{']).next() == Some("quorate_live_queries"));
        let values = series.filter_map(|line| line.rsplit(' ').next());
        let count = values.map(str::parse::<f64>).sum::<Result<f64, _>>()?;
        ensure!(count == expected as f64, "the node has {count} live queries instead of {expected}");
        Ok(())
    }

    fn post(&self, route: &str, authorization: &HeaderValue) -> Builder {
        Request::post(format!("{}/{route}", self.path)).header(AUTHORIZATION, authorization)
    }
}

fn call(method: &str, row: usize) -> String {
    format!(r#"{{"method":"{method}","args":{{"row":{row}}}}}"#)
}

fn subject(user: usize) -> String {
    format!("3f2b8c1e-7a4d-4e9b-a6c5-{user:012}")
}

/// Returns claims that give a JWT of about 900 bytes, like a provider's ID token.
fn claims(user: usize, now_seconds: u64) -> Value {
    json!({
        "iss": ISSUER_URL,
        "aud": AUDIENCE,
        "sub": subject(user),
        "iat": now_seconds,
        "exp": now_seconds + JWT_LIFETIME_SECONDS,
        "name": format!("User {user:04}"),
        "org": "example",
        "roles": ["member", "editor"],
        "email": format!("user-{user:04}@example.com"),
        "picture": format!("https://id.example.com/pictures/{user:0270}"),
    })
}
