use super::{Error, Follow, Plugin, error::decode};
use crate::{ClientError, Consistency, GroupHandle, Queried, Submitted, WatchOptions};
use futures::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use std::{marker::PhantomData, time::Duration};

/// A command of the plugin `P` with the result `T`. Awaiting it applies it once, as [`GroupHandle::submit`] does.
#[derive(Debug)]
#[must_use = "a command is sent only when it is awaited"]
pub struct Command<P, T> {
    group: GroupHandle,
    request: Result<String, String>,
    delivery: Delivery,
    types: PhantomData<fn() -> (P, T)>,
}

#[derive(Debug)]
enum Delivery {
    Session,
    Key(String),
    AtMostOnce,
}

/// A query of the plugin `P` with the result `T`. It is linearizable by default.
#[derive(Debug)]
#[must_use = "a query is sent only when it is awaited"]
pub struct Query<P, T> {
    group: GroupHandle,
    request: Result<String, String>,
    consistency: Consistency,
    types: PhantomData<fn() -> (P, T)>,
}

/// Equal arguments give equal bytes, which a retry with an idempotency key requires.
/// Also binds `group` to the routing key.
fn encode<P: Plugin>(group: &mut GroupHandle, method: &str, args: &impl Serialize) -> Result<String, String> {
    let args =
        quorate_values::to_json(args).map_err(|error| format!("invalid arguments for {method}: {error}"))?;
    let args = if args.is_null() { serde_json::json!({}) } else { args };
    if !P::ROUTING_KEYS.is_empty() {
        let declared = P::ROUTING_KEYS.iter().find(|(name, _)| *name == method);
        *group = group
            .for_key(declared.and_then(|(_, field)| args[field].as_str()).unwrap_or_default().to_owned());
    }
    Ok(format!(r#"{{"method":{},"args":{args}}}"#, serde_json::Value::from(method)))
}

impl<P: Plugin, T: DeserializeOwned> Command<P, T> {
    /// Prepares a command. `args` is a record, or `()` for none.
    pub fn new(group: &GroupHandle, method: &str, args: &impl Serialize) -> Self {
        let mut group = group.clone();
        let request = encode::<P>(&mut group, method, args);
        Self { group, request, delivery: Delivery::Session, types: PhantomData }
    }

    /// Uses [`GroupHandle::submit_with_key`]. Replaces an earlier [`Command::at_most_once`].
    pub fn idempotency_key(self, key: impl Into<String>) -> Self {
        Self { delivery: Delivery::Key(key.into()), ..self }
    }

    /// Uses [`GroupHandle::submit_at_most_once`]. Replaces an earlier [`Command::idempotency_key`].
    pub fn at_most_once(self) -> Self {
        Self { delivery: Delivery::AtMostOnce, ..self }
    }

    /// Sets the time limit of the call, including its retries.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { group: self.group.with_deadline(deadline), ..self }
    }

    /// Submits the command, and returns its result with the raw response, which has the log position and the fuel.
    ///
    /// # Errors
    /// See [`Error`]. Arguments that have no JSON form fail with `INVALID_ARGUMENT`, and nothing is sent.
    pub async fn with_response(self) -> Result<(T, Submitted), Error<P::Rejection>> {
        let request = self.request.map_err(ClientError::invalid)?;
        let response = match &self.delivery {
            Delivery::Session => self.group.submit(request).await?,
            Delivery::Key(key) => self.group.submit_with_key(key, request).await?,
            Delivery::AtMostOnce => self.group.submit_at_most_once(request).await?,
        };
        Ok((decode(&response.outcome)?, response))
    }
}

impl<P: Plugin, T: DeserializeOwned> Query<P, T> {
    /// Prepares a query. `args` is a record, or `()` for none.
    pub fn new(group: &GroupHandle, method: &str, args: &impl Serialize) -> Self {
        let mut group = group.clone();
        let request = encode::<P>(&mut group, method, args);
        Self { group, request, consistency: Consistency::default(), types: PhantomData }
    }

    /// Sets how stale the result may be.
    pub fn consistency(self, consistency: Consistency) -> Self {
        Self { consistency, ..self }
    }

    /// Sets the time limit of the call, including its retries.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { group: self.group.with_deadline(deadline), ..self }
    }

    /// Runs the query, and returns its result with the raw response, which has the applied index and the fuel.
    ///
    /// # Errors
    /// See [`Error`]. Arguments that have no JSON form fail with `INVALID_ARGUMENT`, and nothing is sent.
    pub async fn with_response(self) -> Result<(T, Queried), Error<P::Rejection>> {
        let response =
            self.group.query(self.request.map_err(ClientError::invalid)?, self.consistency).await?;
        Ok((decode(&response.outcome)?, response))
    }

    /// Streams the query's result, and then every later event on the topics of `options`.
    ///
    /// # Errors
    /// Fails like [`GroupHandle::follow_with`], and with `INVALID_ARGUMENT` if the query is not linearizable.
    pub async fn follow(self, options: WatchOptions) -> Result<Follow<P, T>, ClientError> {
        if self.consistency != Consistency::Linearizable {
            return Err(ClientError::invalid("follow requires a linearizable query"));
        }
        self.group.follow_with(self.request.map_err(ClientError::invalid)?, options).await.map(Follow::new)
    }
}

impl<P: Plugin, T: DeserializeOwned + 'static> IntoFuture for Command<P, T> {
    type Output = Result<T, Error<P::Rejection>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { Ok(self.with_response().await?.0) })
    }
}

impl<P: Plugin, T: DeserializeOwned + 'static> IntoFuture for Query<P, T> {
    type Output = Result<T, Error<P::Rejection>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { Ok(self.with_response().await?.0) })
    }
}
