//! Assertions on a driver's response.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::Value;
use std::{fmt, ops::Index};

/// A driver's response. Index it by field name.
pub struct Response {
    /// The driver and the request, for failure messages.
    context: String,
    fields: Value,
}

impl Response {
    pub(crate) fn new(context: String, fields: Value) -> Self {
        let response = Self { context, fields };
        assert_ne!(response.result(), "crash", "{response}");
        response
    }

    /// The type of the result, such as `reply` or `error`.
    pub fn result(&self) -> &str {
        self["result"].as_str().unwrap_or_default()
    }

    /// The decoded payload, which is empty if absent.
    pub fn payload(&self) -> Vec<u8> {
        BASE64_STANDARD.decode(self["payload"].as_str().unwrap_or_default()).expect("a payload is base64")
    }

    /// The payload as a decimal number.
    #[track_caller]
    pub fn number(&self) -> u64 {
        String::from_utf8_lossy(&self.payload()).parse().unwrap_or_else(|_| panic!("not a number: {self}"))
    }

    /// Asserts the result, optionally with its reason, trap kind or payload: `unknown`, `error PAUSED`, `reply 7`.
    #[track_caller]
    pub fn is(self, expected: &str) -> Self {
        let payload = self.payload();
        let payload = String::from_utf8_lossy(&payload);
        let detail = self["reason"].as_str().or(self["kind"].as_str()).unwrap_or(&payload);
        let actual = format!("{} {detail}", self.result());
        assert!(
            expected == self.result() || expected == actual,
            "expected `{expected:.80}`, got `{actual:.80}`: {self}"
        );
        self
    }

    /// Asserts the value of a field.
    #[track_caller]
    pub fn has(self, field: &str, expected: impl Into<Value>) -> Self {
        let expected = expected.into();
        assert!(self[field] == expected, "expected {field} to be {expected}: {self}");
        self
    }
}

impl Index<&str> for Response {
    type Output = Value;

    fn index(&self, field: &str) -> &Value {
        &self.fields[field]
    }
}

impl fmt::Display for Response {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} -> {:.600}", self.context, self.fields.to_string())
    }
}
