//! Sends commands to other keys and groups, and HTTP requests to endpoints.

pub(crate) mod answer;
pub(crate) mod http;
pub(crate) mod outcome;

use crate::{
    Context, HttpRequest, HttpResponse, Never, Outcome, raw,
    wire::{self, Request},
};
use serde::Serialize;
use serde_json::{Map, Value};
use std::marker::PhantomData;

pub(crate) const ENDPOINT_PREFIX: &str = "endpoint:";
const TAG_BYTES_MAX: usize = 4 << 10;

/// A command for a plugin whose result is `T` and whose rejections are `R`. A generated stub builds it.
#[must_use = "pass the command to `Context::send`"]
pub struct Remote<T, R = Never> {
    key: Vec<u8>,
    command: Vec<u8>,
    outcome: PhantomData<fn() -> (T, R)>,
}

impl<T, R> Remote<T, R> {
    /// Builds a command without a stub. `args` is a struct, a map or `()`, and `routing_key` names one of its fields.
    ///
    /// # Panics
    /// Panics if `args` has no such JSON form, or if the routing key is not a string of 1 to 1,024 bytes.
    #[track_caller]
    pub fn new(method: &str, routing_key: Option<&str>, args: &impl Serialize) -> Self {
        let args = match wire::encode(args, "arguments") {
            Value::Null => Map::new().into(),
            args @ Value::Object(_) => args,
            _ => panic!("the arguments of {method} must be a struct or a map"),
        };
        let request = Request { method: method.to_owned(), args };
        let key = match request.route(routing_key) {
            Ok(key) => key.into(),
            Err(error) => panic!("invalid routing key for {method}: {error}"),
        };
        Self { key, command: request.to_message_bytes(), outcome: PhantomData }
    }
}

/// A call of a callback of `P` that receives the [`Outcome`] type `O`. Build it with `P::call()`.
#[must_use = "pass the callback to `Context::send` or `Context::fetch`"]
pub struct Callback<P, O>(Request, PhantomData<fn() -> (P, O)>);

impl<P, O> Callback<P, O> {
    #[doc(hidden)]
    pub fn new<A: Serialize>(method: &str, args: &A) -> Self {
        Self(Request { method: method.to_owned(), args: wire::encode(args, "arguments") }, PhantomData)
    }
}

impl<P> Context<'_, P> {
    /// Sends `command` to the group `to`, which is `NAME` or `TENANT/NAME`, if this call succeeds. `callback`
    /// later receives the outcome under the current routing key. Pass `None` to ignore the outcome.
    ///
    /// Traps if `to` is invalid, if the command exceeds 64 KiB or the callback 4 KiB, or if this call sends more than
    /// 256 messages or 1 MiB.
    ///
    /// The callback's outcome must have the command's types:
    ///
    /// ```compile_fail,E0277
    /// # use quorate_typed::{Callback, Context, Outcome, Remote};
    /// fn send<P>(ctx: &mut Context<P>, command: Remote<i64>, callback: Callback<P, Outcome<String>>) {
    ///     ctx.send("bank", command, callback);
    /// }
    /// ```
    #[track_caller]
    pub fn send<T, R>(
        &mut self,
        to: &str,
        command: Remote<T, R>,
        callback: impl Into<Option<Callback<P, Outcome<T, R>>>>,
    ) {
        assert!(!to.starts_with(ENDPOINT_PREFIX), "cannot send a command to {to:?}; use `fetch`");
        let callback = callback.into().map(|callback| callback.0);
        self.send_bytes(to.to_owned(), command.key, command.command, callback);
    }

    /// Sends `request` to the tenant's endpoint with this name, at least once, if this call succeeds. Every final
    /// HTTP status counts as applied. The callback and the limits are those of [`Context::send`].
    ///
    /// Also traps if the path does not start with `/`.
    #[track_caller]
    pub fn fetch(
        &mut self,
        endpoint: &str,
        request: HttpRequest,
        callback: impl Into<Option<Callback<P, Outcome<HttpResponse>>>>,
    ) {
        let callback = callback.into().map(|callback| callback.0);
        self.send_bytes([ENDPOINT_PREFIX, endpoint].concat(), Vec::new(), request.into_command(), callback);
    }

    #[track_caller]
    fn send_bytes(&self, to: String, key: Vec<u8>, command: Vec<u8>, callback: Option<Request>) {
        let origin = self.routing_key().unwrap_or_default().into();
        let mut message = raw::Message { origin, to, key, command, tag: Vec::new() };
        if let Some(callback) = callback {
            message.tag = callback.to_message_bytes();
            assert!(
                message.tag.len() <= TAG_BYTES_MAX,
                "the callback {} and its arguments exceed 4 KiB; keep the data in a table",
                callback.method
            );
        }
        if let Err(problem) = message.validate() {
            panic!("cannot send to {:?}: {problem}", message.to);
        }
        self.raw.send(&message);
    }
}
