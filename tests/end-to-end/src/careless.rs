//! Calls the test plugin `careless`, also as an end user.

use crate::{Cluster, requests::reason_of, wait};
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use quorate_client::{ClientConfig, CreateIssuerRequest, IssuerSettings};
use quorate_jwt::SigningKey;
use quorate_proto::v1::{
    LiveQueryRequest, Outcome, QueryRequest, SubmitRequest, commands_client::CommandsClient,
};
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;
use tonic::{Request, Status, metadata::AsciiMetadataValue, transport::Channel};

/// The group of the tenant `test` that users call.
pub const GROUP: &str = "app";
/// Only a name: nodes never contact a provider.
const ISSUER_URL: &str = "https://id.example.com";
const KEY_SEED: [u8; 32] = [1; 32];
const JWT_LIFETIME_SECONDS: u64 = 24 * 3_600;

/// Encodes a command or a query.
#[must_use]
pub fn call(method: &str, arguments: &Value) -> String {
    format!(r#"{{"method":"{method}","args":{arguments}}}"#)
}

/// Returns the value in the reply to `increment` or `get`.
///
/// # Panics
/// If the outcome is not such a reply.
#[must_use]
pub fn value_of(outcome: &Outcome) -> u64 {
    crate::requests::reply(Some(outcome)).parse().expect("a number")
}

/// Reads a counter of `test/{group}`.
///
/// # Panics
/// If the group runs another plugin.
pub async fn counter(cluster: &Cluster, group: &str, name: &str) -> u64 {
    cluster.query_reply(group, &call("get", &json!({"name": name}))).await.parse().expect("a number")
}

/// Returns the `steps` with which `test/{group}` burns about this much fuel. They depend on the plugin's compiler.
///
/// # Panics
/// If the command that measures them fails.
pub async fn steps_for(cluster: &Cluster, group: &str, fuel: u64) -> u64 {
    const STEPS: u64 = 1_000_000;
    let outcome = cluster.submit(group, &call("burn", &json!({"steps": STEPS}))).await.outcome;
    fuel * STEPS / outcome.expect("an outcome").fuel
}

/// Creates the tenant `test`, [`GROUP`], and an issuer with the default rate.
///
/// # Panics
/// If a request is refused.
pub async fn deploy(cluster: &Cluster) {
    let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
    let client = cluster.client(config).expect("valid addresses");
    client.create_tenant("test").await.expect("the tenant is created");
    let issuer = CreateIssuerRequest {
        name: "test/login".to_owned(),
        settings: Some(IssuerSettings {
            url: ISSUER_URL.to_owned(),
            audience: GROUP.to_owned(),
            groups: vec![format!("test/{GROUP}")],
            ..IssuerSettings::default()
        }),
        keys: SigningKey::from_seed(&KEY_SEED).key_set_json(),
        replace: false,
    };
    // An open cluster ignores JWTs until it has an issuer. In this order, a node that knows the group has one.
    client.create_issuer(issuer).await.expect("the issuer is created");
    cluster.upload("careless").await;
    cluster.create(GROUP, "careless").await;
}

/// An end user with their own connection to the leader of [`GROUP`]. Nothing is retried, and errors are reasons.
#[derive(Clone, Debug)]
pub struct User {
    client: CommandsClient<Channel>,
    authorization: AsciiMetadataValue,
}

impl User {
    pub async fn connect(cluster: &Cluster, subject: &str) -> Self {
        Self::new(cluster.channel(cluster.leader(GROUP).await).await, subject, &KEY_SEED)
    }

    /// Uses another connection, and signs the JWT with the key from `key_seed`.
    #[must_use]
    pub fn new(channel: Channel, subject: &str, key_seed: &[u8; 32]) -> Self {
        let expiry = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() + JWT_LIFETIME_SECONDS;
        let claims = json!({"iss": ISSUER_URL, "aud": GROUP, "sub": subject, "exp": expiry});
        let jwt = SigningKey::from_seed(key_seed).sign(&claims);
        Self {
            client: CommandsClient::new(channel),
            authorization: format!("Bearer {jwt}").parse().expect("a JWT is ASCII"),
        }
    }

    /// Submits a command with a new idempotency key, as the client libraries do.
    pub async fn submit(&self, command: &str) -> Result<Outcome, String> {
        let mut request = self.authorize(SubmitRequest {
            group: format!("test/{GROUP}"),
            command: command.to_owned().into(),
            idempotency_key: format!("{:032x}", fastrand::u128(..)),
            ..SubmitRequest::default()
        });
        request.set_timeout(wait::WAIT_TIMEOUT);
        let response = self.client.clone().submit(request).await.map_err(|status| describe(&status))?;
        Ok(response.into_inner().outcome.unwrap_or_default())
    }

    pub async fn query(&self, query: &str) -> Result<Outcome, String> {
        let (group, request) = (format!("test/{GROUP}"), query.to_owned().into());
        let request = self.authorize(QueryRequest { group, request, ..QueryRequest::default() });
        let response = self.client.clone().query(request).await.map_err(|status| describe(&status))?;
        Ok(response.into_inner().outcome.unwrap_or_default())
    }

    pub async fn live(&self, query: &str) -> Result<LiveAnswers, String> {
        let (group, request) = (format!("test/{GROUP}"), query.to_owned().into());
        let request = self.authorize(LiveQueryRequest { group, request, route: None });
        let response = self.client.clone().live_query(request).await.map_err(|status| describe(&status))?;
        let messages = response.into_inner().map_err(|status| describe(&status));
        let answers =
            messages.try_filter_map(|message| async { Ok(message.answer.and_then(|answer| answer.outcome)) });
        Ok(LiveAnswers(answers.boxed()))
    }

    fn authorize<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert("authorization", self.authorization.clone());
        request
    }
}

/// An open live query. Dropping it closes the query.
pub struct LiveAnswers(BoxStream<'static, Result<Outcome, String>>);

impl LiveAnswers {
    pub async fn next(&mut self) -> Result<Outcome, String> {
        self.0.next().await.ok_or("the node closed the live query")?
    }
}

/// Errors of the connection have no reason.
fn describe(status: &Status) -> String {
    Some(reason_of(status)).filter(|reason| !reason.is_empty()).unwrap_or_else(|| status.to_string())
}
