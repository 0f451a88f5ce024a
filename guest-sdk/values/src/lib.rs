//! The value types that typed plugins and their Rust clients share. Each is a string in JSON, so that every
//! language reads it exactly. The feature `schemars` adds their JSON Schemas.

#![deny(missing_docs)]

mod bytes;
mod encode;
mod numbers;
mod time;

pub use self::{
    bytes::Bytes,
    encode::to_json,
    numbers::{Decimal, Int64, SAFE_INTEGER_MAX, Uint64, safe_integer},
    time::Time,
};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use serde_json::Value;
use std::fmt;

/// A conversion failed. The message describes the valid values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidValue(&'static str);

impl fmt::Display for InvalidValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "expected {}", self.0)
    }
}

impl std::error::Error for InvalidValue {}

/// Implements the JSON form of a type with its `Display` and `FromStr`.
macro_rules! json_string {
    ($name:ident, $keyword:literal: $format:literal, accepts_integer: $accepts_integer:literal) => {
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = match Value::deserialize(deserializer)? {
                    Value::String(text) => Some(text),
                    other if $accepts_integer => safe_integer(&other).map(|integer| integer.to_string()),
                    _ => None,
                };
                text.ok_or(Self::INVALID).and_then(|text| text.parse()).map_err(Error::custom)
            }
        }

        #[cfg(feature = "schemars")]
        impl schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({"type": "string", $keyword: $format})
            }
        }
    };
}

json_string!(Int64, "format": "int64", accepts_integer: true);
json_string!(Uint64, "format": "uint64", accepts_integer: true);
json_string!(Decimal, "format": "decimal", accepts_integer: false);
json_string!(Bytes, "contentEncoding": "base64", accepts_integer: false);
json_string!(Time, "format": "date-time", accepts_integer: false);

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
