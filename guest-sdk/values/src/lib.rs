//! The value types that typed plugins and their Rust clients share. Each is a string in JSON, so that every
//! language reads it exactly. The feature `schemars` adds their JSON Schemas.
//!
//! The host checks times and decimals in rows with these parsers. Replicas must agree on that, so no release can accept
//! other text for a `Decimal`, or for a `Time` of 24 characters.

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

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error, Visitor},
};
use serde_json::Value;
use std::{fmt, marker::PhantomData, str::FromStr};

/// A conversion failed. The message describes the valid values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidValue(&'static str);

impl fmt::Display for InvalidValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "expected {}", self.0)
    }
}

impl std::error::Error for InvalidValue {}

/// Parses a value's text. It also takes an integer for the text if `ACCEPTS_INTEGER` is set.
struct TextVisitor<T, const ACCEPTS_INTEGER: bool>(InvalidValue, PhantomData<T>);

impl<T: FromStr<Err = InvalidValue>, const ACCEPTS_INTEGER: bool> TextVisitor<T, ACCEPTS_INTEGER> {
    fn visit_number<E: Error>(self, number: impl Into<Value>) -> Result<T, E> {
        let integer = safe_integer(&number.into()).filter(|_| ACCEPTS_INTEGER);
        integer.ok_or(self.0).and_then(|integer| integer.to_string().parse()).map_err(E::custom)
    }
}

impl<T: FromStr<Err = InvalidValue>, const ACCEPTS_INTEGER: bool> Visitor<'_>
    for TextVisitor<T, ACCEPTS_INTEGER>
{
    type Value = T;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.0.0)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        self.visit_number(number)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        self.visit_number(number)
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<T, E> {
        self.visit_number(number)
    }
}

macro_rules! serialize_with_display {
    ($($name:ident)*) => {$(
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }
    )*};
}

serialize_with_display!(Int64 Uint64 Decimal Bytes);

/// Implements the reading of a type's JSON form with its `FromStr`, and its schema.
macro_rules! json_string {
    ($name:ident, $keyword:literal: $format:literal, accepts_integer: $accepts_integer:literal) => {
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_any(TextVisitor::<_, $accepts_integer>(Self::INVALID, PhantomData))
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::from_str;

    #[test]
    fn only_integer_types_take_a_json_number() {
        assert!(from_str::<Int64>("1234").is_ok() && from_str::<Uint64>("1234").is_ok());
        assert!(from_str::<Decimal>("1234").is_err() && from_str::<Bytes>("1234").is_err());
    }
}
