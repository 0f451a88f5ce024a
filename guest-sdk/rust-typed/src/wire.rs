//! Encodes and decodes the JSON of requests, replies and rejections.

use crate::{
    Data, Plugin, Rejections, compact,
    decode::{self, ValidationError},
    definition::Answer,
    raw,
};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::{any::type_name, marker::PhantomData};

pub(crate) const INVALID_ARGUMENTS: &str = "INVALID_ARGUMENTS";
pub(crate) const UNKNOWN_METHOD: &str = "UNKNOWN_METHOD";
/// The maximum nesting depth of arrays and objects in a request, a row or the outcome of a message.
pub(crate) const DEPTH_MAX: usize = 64;
pub(crate) const ROUTING_KEY_BYTES_MAX: usize = 1024;
/// The maximum length of request text that a rejection quotes, because an oversized rejection would trap.
const EXCERPT_BYTES_MAX: usize = 1024;

/// A call of a command or query of `P` with the result `T`, for the test harness. Build it with `P::call()`.
#[must_use = "pass the call to `Harness::run`"]
#[cfg_attr(target_arch = "wasm32", expect(dead_code))]
pub struct Call<P, T>(pub(crate) Request, PhantomData<fn() -> (P, T)>);

/// A call of a scheduled method of `P`. Build it with `P::call()`.
#[must_use = "pass the call to `Context::schedule`"]
pub struct Scheduled<P>(pub(crate) Request, PhantomData<fn() -> P>);

impl<P, T> Call<P, T> {
    #[doc(hidden)]
    pub fn new<A: Serialize>(method: &str, args: &A) -> Self {
        Self(Request { method: method.to_owned(), args: encode(args, "arguments") }, PhantomData)
    }
}

impl<P> Scheduled<P> {
    #[doc(hidden)]
    pub fn new<A: Serialize>(method: &str, args: &A) -> Self {
        Self(Call::<P, ()>::new(method, args).0, PhantomData)
    }
}

pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) args: Value,
}

impl Request {
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, ValidationError> {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let json = parse(bytes)?;
        if !is_within_depth(&json, DEPTH_MAX) {
            return Err(ValidationError::new(format!(
                "the request nests more than {DEPTH_MAX} arrays and objects"
            )));
        }
        if let Value::Object(mut fields) = json
            && let Some(Value::String(method)) = fields.remove("method")
            && let args @ Value::Object(_) =
                fields.remove("args").filter(|args| !args.is_null()).unwrap_or_else(|| Map::new().into())
            && fields.is_empty()
        {
            return Ok(Self { method, args });
        }
        Err(ValidationError::new(r#"expected a request such as {"method": "NAME", "args": {}}"#))
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        to_storable_bytes(&json!({"method": self.method, "args": self.args}))
    }

    /// Encodes the command or tag of a message, in which every SDK writes the method first.
    #[track_caller]
    pub(crate) fn to_message_bytes(&self) -> Vec<u8> {
        assert!(
            is_within_depth(&self.args, DEPTH_MAX - 1),
            "the request for {} nests more than {DEPTH_MAX} arrays and objects",
            self.method
        );
        let (method, args) = (to_bytes(&self.method.as_str().into()), to_bytes(&self.args));
        [&b"{\"method\":"[..], &method, b",\"args\":", &args, b"}"].concat()
    }

    pub(crate) fn route(&self, routing_key: Option<&str>) -> Result<&str, ValidationError> {
        let Some(key) = routing_key else { return Ok("") };
        let route =
            self.args[key].as_str().filter(|route| (1..=ROUTING_KEY_BYTES_MAX).contains(&route.len()));
        route.ok_or_else(|| {
            ValidationError::new(format!("expected a string of 1 to {ROUTING_KEY_BYTES_MAX} bytes")).at(key)
        })
    }

    pub(crate) fn unknown_method(&self, kind: &str) -> raw::Rejection {
        rejection(UNKNOWN_METHOD, &format!("the plugin has no {kind} {:?}", excerpt(&self.method)), None)
    }
}

pub(crate) fn parse(bytes: &[u8]) -> Result<Value, ValidationError> {
    serde_json::from_slice(bytes).map_err(|error| ValidationError::new(format!("invalid JSON: {error}")))
}

pub(crate) fn is_within_depth(json: &Value, depth: usize) -> bool {
    match json {
        Value::Array(items) => depth > 0 && items.iter().all(|item| is_within_depth(item, depth - 1)),
        Value::Object(fields) => depth > 0 && fields.values().all(|field| is_within_depth(field, depth - 1)),
        _ => true,
    }
}

pub(crate) fn to_bytes(json: &Value) -> Vec<u8> {
    serde_json::to_vec(json).expect("a JSON value can be written")
}

/// Like `to_bytes`, but panics if the value nests too deeply to be read back later.
#[track_caller]
pub(crate) fn to_storable_bytes(json: &Value) -> Vec<u8> {
    assert!(
        is_within_depth(json, DEPTH_MAX),
        "cannot store a value that nests more than {DEPTH_MAX} arrays and objects"
    );
    to_bytes(json)
}

#[track_caller]
pub(crate) fn encode(value: &impl Serialize, description: &str) -> Value {
    match quorate_values::to_json(value) {
        Ok(json) => json,
        Err(error) => panic!("cannot encode the {description}: {error}"),
    }
}

/// Splits an externally tagged enum into the variant's name and content.
pub(crate) fn variant(json: Value) -> (String, Option<Value>) {
    match json {
        Value::String(name) => Some((name, None)),
        Value::Object(fields) => fields.into_iter().next().map(|(name, content)| (name, Some(content))),
        _ => None,
    }
    .expect("events and rejections are externally tagged")
}

#[doc(hidden)]
pub fn arguments<T: Data>(json: &Value) -> Result<T, raw::Rejection> {
    Ok(decode::strict(json)?)
}

/// Decodes a scheduled call's stored arguments. Like a row, they may have fields that an upgrade has removed.
#[doc(hidden)]
pub fn stored_arguments<T: Data>(json: &Value) -> Result<T, raw::Rejection> {
    Ok(decode::lenient(json)?)
}

#[doc(hidden)]
#[track_caller]
pub fn reply<T: Serialize>(result: T) -> Answer {
    // The macro recognizes `Result` by name. Under another name, an error would be committed as a success.
    assert!(
        !type_name::<T>().starts_with("core::result::Result<"),
        "write the method's return type as `Result`"
    );
    match compact::write(&result) {
        Some(json) => Ok(json.into()),
        None => Ok(to_bytes(&encode(&result, "result")).into()),
    }
}

#[doc(hidden)]
#[diagnostic::on_unimplemented(message = "`{Self}` is not the type in `#[plugin(rejections = ...)]`")]
pub trait IntoRejection<R>: Sized {
    fn into_rejection(self) -> R;
}

#[diagnostic::do_not_recommend]
impl<R, E: Into<R>> IntoRejection<R> for E {
    fn into_rejection(self) -> R {
        self.into()
    }
}

#[doc(hidden)]
pub fn reject<P: Plugin, E: IntoRejection<P::Rejection>>(error: E) -> raw::Rejection {
    encode_rejection(&error.into_rejection())
}

pub(crate) fn encode_rejection(error: &impl Rejections) -> raw::Rejection {
    let (code, data) = variant(encode(error, "rejection"));
    rejection(&code, &error.message(), data)
}

pub(crate) fn rejection(code: &str, message: &str, data: Option<Value>) -> raw::Rejection {
    let mut json = json!({"code": code, "message": message});
    if let Some(data) = data {
        json["data"] = data;
    }
    to_bytes(&json).into()
}

fn excerpt(text: &str) -> &str {
    &text[..text.floor_char_boundary(EXCERPT_BYTES_MAX)]
}

impl From<ValidationError> for raw::Rejection {
    fn from(error: ValidationError) -> Self {
        rejection(
            INVALID_ARGUMENTS,
            excerpt(&error.to_string()),
            Some(json!({"field": excerpt(error.path())})),
        )
    }
}
